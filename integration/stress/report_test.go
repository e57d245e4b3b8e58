//go:build integration

package stress

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// tally counts replies by their error code, which shows how much of a round's work has run.
type tally struct {
	mu     sync.Mutex
	counts map[string]int // guarded by mu
}

func (t *tally) add(replies []resp.Value) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	for _, reply := range replies {
		code := "ok"
		if reply.Err() != nil {
			code = cmp.Or(errorCode.FindString(reply.Text()), "ERR")
		}
		t.counts[code]++
	}
}

var errorCode = regexp.MustCompile(`^[A-Z]{3,}`)

// take returns the counts since its last call.
func (t *tally) take() (counts map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts, t.counts = t.counts, nil
	return counts
}

// nodeError is a failure that showed at an address.
type nodeError struct{ addr, problem string }

func (e *nodeError) Error() string { return e.addr + " " + e.problem }

var (
	dumpStart = regexp.MustCompile(`(?m)^(SIG[A-Z]+: |panic: |fatal error: |WARNING: DATA RACE)`)
	// dumpNoise matches the frames of the runtime, and the frame pointers of the others.
	dumpNoise = regexp.MustCompile(`(?m)^(created by )?runtime\..*\n\t.*\n| \+0x.*`)
)

// goroutines ends the processes with SIGQUIT, and returns their goroutines or the reports of their crashes.
func (r *run) goroutines() string {
	for _, n := range r.processes() {
		n.Signal(syscall.SIGQUIT)
	}
	var all strings.Builder
	for _, n := range r.processes() {
		proc.Poll(proc.Patience, n.HasEnded)
		log := n.Out.String()
		if at := dumpStart.FindStringIndex(log); at != nil {
			fmt.Fprintf(&all, "the goroutines of %s:\n", n.Addr())
			for i, stack := range strings.SplitAfter(dumpNoise.ReplaceAllString(log[at[0]:], ""), "\n\n") {
				if i == 0 || strings.Contains(stack, "sextant") {
					all.WriteString(stack)
				}
			}
		}
	}
	return all.String()
}

// keepLogs writes each process's output to a new directory in $SOAK_DIR or the temporary directory, and returns its path.
func (r *run) keepLogs() string {
	dir, err := os.MkdirTemp(os.Getenv("SOAK_DIR"), "sextant-stress-")
	require.NoError(r.t, err)
	for _, n := range r.processes() {
		require.NoError(r.t, os.WriteFile(filepath.Join(dir, fmt.Sprint(n.Port, ".log")), []byte(n.Out.String()), 0o644))
	}
	return dir
}
