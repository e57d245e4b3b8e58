package info

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

const (
	historyInterval = 5 * time.Second
	historySpan     = time.Hour
)

// reading has the counters and gauges behind a row of INFO history.
type reading struct {
	uptime                       time.Duration // monotonic
	ops, hits, misses, evictions int64
	monitoring                   int64 // the part of ops that isMonitoring
	cpu                          time.Duration
	memory, clients              int64
	primary                      bool
}

// historyRow is formatted once, so that INFO only copies it.
type historyRow struct {
	at   time.Time
	text string
}

// history keeps the last hour of rates. Its rows are at multiples of historyInterval on the wall clock, so that a client
// can add up the rows of several nodes.
type history struct {
	// last and lastAt belong to the goroutine that calls add.
	last   reading
	lastAt time.Time
	rows   atomic.Pointer[[]historyRow] // oldest first; immutable once stored
}

func (h *history) load() []historyRow {
	if rows := h.rows.Load(); rows != nil {
		return *rows
	}
	return nil
}

// add calls read once per interval.
func (h *history) add(now time.Time, read func() reading) {
	at := now.Truncate(historyInterval)
	if at.Equal(h.lastAt) {
		return
	}
	before, first, r := h.last, h.lastAt.IsZero(), read()
	h.last, h.lastAt = r, at
	if first || r.uptime <= before.uptime {
		return
	}
	seconds := (r.uptime - before.uptime).Seconds()
	rate := func(to, from int64) float64 {
		if to < from { // CONFIG RESETSTAT
			from = 0
		}
		return float64(to-from) / seconds
	}
	ops := max(rate(r.ops, before.ops)-rate(r.monitoring, before.monitoring), 0) // only the latter counts the replication stream
	text := fmt.Sprintf("time=%d,ops_per_sec=%.1f,hits_per_sec=%.1f,misses_per_sec=%.1f,evictions_per_sec=%.1f,cpu_percent=%.1f,memory=%d,clients=%d,primary=%d",
		at.Unix(), ops, rate(r.hits, before.hits), rate(r.misses, before.misses), rate(r.evictions, before.evictions),
		100*(r.cpu-before.cpu).Seconds()/seconds, r.memory, r.clients, boolInt(r.primary))
	rows := slices.DeleteFunc(slices.Clone(h.load()), func(row historyRow) bool {
		return at.Sub(row.at) >= historySpan || !row.at.Before(at) // the second case follows a step back of the clock
	})
	rows = append(rows, historyRow{at, text})
	h.rows.Store(&rows)
}

func (h *history) emit(emit func(name, value string)) {
	for i, row := range h.load() {
		emit("sample"+strconv.Itoa(i), row.text)
	}
}

// isMonitoring reports whether a command sets up a connection, or inspects or administers the node. Consoles, tools and replicas send
// these all the time.
func isMonitoring(c *command.Command) bool {
	return c.Group == command.Connection || c.Group == command.Cluster || c.Flags&command.Admin != 0 || c.Dist.Has(dist.Reports)
}

func (n *Node) monitoringCalls() (calls int64) {
	for _, c := range n.Dispatcher.Table().All() {
		if isMonitoring(c) {
			calls += n.Commands.Stat(c.ID()).Calls
		}
	}
	return calls
}

func (n *Node) clientsWithoutConsoles() int64 {
	clients := n.Server.Stats.Connected.Load()
	n.Dispatcher.Each(func(s *session.Session, _ *server.Conn) bool {
		if console.IsClientName(s.Name()) {
			clients--
		}
		return true
	})
	return max(clients, 0)
}

func (n *Node) reading() reading {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // the CPU time is 0 if it fails
	keyspace := n.Store.Stats()
	return reading{
		uptime: time.Since(n.Started), ops: n.Dispatcher.Commands(), monitoring: n.monitoringCalls(), hits: keyspace.Hits, misses: keyspace.Misses,
		evictions: n.Dispatcher.Stats.Evicted.Load(), cpu: time.Duration(usage.Utime.Nano() + usage.Stime.Nano()),
		memory: n.Memory().Used, clients: n.clientsWithoutConsoles(), primary: !n.Repl.IsReplica(),
	}
}
