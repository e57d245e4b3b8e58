//go:build integration

package costs

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// count names one figure of a cost.
type count int

// The first four come from /proc/PID/io. They cover files, and the sockets of tools, migrations and full syncs. They omit clients and the
// replication stream, which use recv and send.
const (
	bytesRead count = iota
	bytesWritten
	readCalls
	writeCalls
	bytesReplicated // received from a primary, according to INFO
	peakMemory      // the highest RSS, less the RSS at the operation's start
	counts
)

var countNames = [counts]string{"bytes read", "bytes written", "read calls", "write calls", "bytes replicated", "peak memory"}

// cost is the work of one process in one operation.
type cost struct {
	of      [counts]int
	elapsed time.Duration
	// peakHidden says that the process has exited below the peak of the test itself, which hides its own.
	peakHidden bool
}

// meter measures one process. The test's goroutine owns it, except for atExit.
type meter struct {
	t       *testing.T
	process *proc.Process
	node    *proc.Node // nil for a tool

	opened chan *os.File // passes io to BeforeReap
	io     *os.File      // opened at the start, because only root may open the file of a process that has exited
	atExit string        // written by BeforeReap, and read after the process has ended

	base  [counts]int
	began time.Time
}

func newMeter(t *testing.T, process *proc.Process, node *proc.Node) *meter {
	m := &meter{t: t, process: process, node: node, opened: make(chan *os.File, 1)}
	process.BeforeReap = func() {
		file := <-m.opened
		m.atExit = contentOf(file)
		_ = file.Close()
	}
	return m
}

func contentOf(file *os.File) string {
	content, _ := io.ReadAll(io.NewSectionReader(file, 0, 4096)) // a failure leaves the fields missing
	return string(content)
}

func (m *meter) path(name string) string { return fmt.Sprintf("/proc/%d/%s", m.process.PID(), name) }

// launch starts the process, and an operation with it.
func (m *meter) launch() {
	m.base = [counts]int{}
	m.began = time.Now()
	if m.node != nil {
		m.node.Launch()
	} else {
		m.process.Start()
	}
	var err error
	m.io, err = os.Open(m.path("io"))
	m.opened <- m.io
	require.NoError(m.t, err)
}

// begin starts an operation of a running node.
func (m *meter) begin() {
	const resetPeakRSS = "5"
	require.NoError(m.t, os.WriteFile(m.path("clear_refs"), []byte(resetPeakRSS), 0))
	m.base = m.totals()
	m.began = time.Now()
}

// end returns the cost since begin or launch.
func (m *meter) end() cost {
	c := cost{of: m.totals(), elapsed: time.Since(m.began)}
	c.peakHidden = c.of[peakMemory] == 0
	for i := range c.of {
		c.of[i] = max(0, c.of[i]-m.base[i])
	}
	return c
}

func (m *meter) totals() (totals [counts]int) {
	var text string
	if m.process.HasEnded() {
		text = m.atExit
		totals[peakMemory] = m.process.PeakMemory()
	} else {
		text = contentOf(m.io)
		totals[peakMemory] = m.node.Memory("VmHWM")
		totals[bytesReplicated] = m.node.Number("total_net_repl_input_bytes")
	}
	for i, name := range []string{"rchar", "wchar", "syscr", "syscw"} {
		var err error
		totals[i], err = strconv.Atoi(strings.TrimSpace(proc.Field(text, name)))
		require.NoError(m.t, err, "%s in %q", name, text)
	}
	return totals
}
