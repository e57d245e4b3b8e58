// Package observe watches commands go by: per-command statistics with latency histograms,
// error counts, the slow log, the latency monitor and the feed of MONITOR. Dispatch reports
// to it, the admin family and INFO show what it kept. It must not know the command table,
// clients or sockets: commands are dense numbers with names given at construction, clients
// are addresses in text, time is an argument.
package observe

import (
	"maps"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/stat"
)

// Commands are the per-command statistics of a node. Every event loop counts into a Shard of
// its own, so that counting is an uncontended add; reading adds the shards up.
//
// # Concurrency
//
// Everything may be called from any goroutine, but a Shard is cheap only while one goroutine
// at a time counts into it.
type Commands struct {
	names    []string     // by command id; immutable
	shards   []*Shard     // immutable
	tracking atomic.Bool  // latency-tracking
	percents atomic.Value // []float64: latency-tracking-info-percentiles
	replies  atomic.Int64 // error replies of all codes
	bytes    atomic.Int64 // of the histograms
	errors   errorCounts
}

// Shard is what one event loop counts.
type Shard struct {
	all  *Commands
	cmds []counters // by command id
	// used has a bit for each command that Ran has ever counted, so that totals skip the others.
	used []atomic.Uint64
	_    [64]byte // the next shard's header lies on another cache line
}

type counters struct {
	calls, nanos, rejected, failed atomic.Int64
	hist                           atomic.Pointer[Histogram]
}

// DefaultPercentiles are those of Redis: p50, p99 and p99.9.
var defaultPercentiles = []float64{50, 99, 99.9}

// NewCommands makes the statistics of commands with the given lower-case full names
// ("get", "config|get"), for a number of event loops (and whoever else counts).
func NewCommands(names []string, shards int) *Commands {
	c := &Commands{names: names}
	c.tracking.Store(true)
	c.percents.Store(defaultPercentiles)
	c.errors.known.Store(&map[string]*atomic.Int64{})
	for range shards {
		c.shards = append(c.shards, &Shard{all: c, cmds: make([]counters, len(names)), used: make([]atomic.Uint64, (len(names)+63)/64)})
	}
	return c
}

// Shard is the shard of loop i.
func (c *Commands) Shard(i int) *Shard { return c.shards[i] }

// SetTracking switches the latency histograms on or off (latency-tracking). What they hold stays, as in Redis; INFO
// does not show it while they are off.
func (c *Commands) SetTracking(on bool) { c.tracking.Store(on) }

// SetPercentiles sets the percentiles INFO latencystats shows (latency-tracking-info-percentiles).
func (c *Commands) SetPercentiles(p []float64) {
	c.percents.Store(append([]float64{}, p...))
}

// Ran counts executed calls of command id that took nanos together.
func (s *Shard) Ran(id int, calls, nanos int64) {
	k := &s.cmds[id]
	if k.calls.Add(calls) == calls {
		s.used[id/64].Or(1 << (id % 64))
	}
	k.nanos.Add(nanos)
}

// Took notes how long one of the calls that Ran counts took; failed says that it answered an error.
func (s *Shard) Took(id int, nanos int64, failed bool) {
	k := &s.cmds[id]
	if failed {
		k.failed.Add(1)
	}
	if s.all.tracking.Load() {
		h := k.hist.Load()
		if h == nil {
			// Whoever comes second takes what the first has put there.
			if k.hist.CompareAndSwap(nil, new(Histogram)) {
				s.all.bytes.Add(int64(unsafe.Sizeof(Histogram{})))
			}
			if h = k.hist.Load(); h == nil {
				return // Reset came in between
			}
		}
		if allocated := h.record(nanos); allocated > 0 {
			s.all.bytes.Add(allocated)
		}
	}
}

// Bytes is the memory of the latency histograms.
func (c *Commands) Bytes() int64 { return c.bytes.Load() }

// Rejected counts a call that was refused before it was executed.
func (s *Shard) Rejected(id int) { s.cmds[id].rejected.Add(1) }

// Failed counts an execution that failed of which Took was not told (a command inside a script).
func (s *Shard) Failed(id int) { s.cmds[id].failed.Add(1) }

// Stat is what is known about one command.
type Stat struct{ Calls, Micros, Rejected, Failed int64 }

// Stat adds up what the shards counted for command id.
func (c *Commands) Stat(id int) (t Stat) {
	var nanos int64
	for _, s := range c.shards {
		k := &s.cmds[id]
		t.Calls += k.calls.Load()
		nanos += k.nanos.Load()
		t.Rejected += k.rejected.Load()
		t.Failed += k.failed.Load()
	}
	t.Micros = nanos / 1000
	return t
}

// Latency is the histogram of command id over all shards, nil when it has no samples.
func (c *Commands) Latency(id int) *Histogram {
	var sum *Histogram
	for _, s := range c.shards {
		if h := s.cmds[id].hist.Load(); h != nil {
			if sum == nil {
				sum = new(Histogram)
			}
			sum.add(h)
		}
	}
	return sum
}

// CountError counts an error reply by its code, the first word ("ERR", "MOVED"). invented says that it may be a
// script's own: of those only so many are counted one by one.
func (c *Commands) CountError(code string, invented bool) {
	c.replies.Add(1)
	c.errors.count(code, invented)
}

// ErrorReplies is the number of error replies (total_error_replies).
func (c *Commands) ErrorReplies() int64 { return c.replies.Load() }

// Reset forgets everything (CONFIG RESETSTAT).
func (c *Commands) Reset() {
	for _, s := range c.shards {
		for i := range s.cmds {
			k := &s.cmds[i]
			k.calls.Store(0)
			k.nanos.Store(0)
			k.rejected.Store(0)
			k.failed.Store(0)
			k.hist.Store(nil)
		}
	}
	c.replies.Store(0)
	c.bytes.Store(0)
	c.errors.reset()
}

// RegisterCommandstats, RegisterErrorstats and RegisterLatencystats add the rows of these
// INFO sections; CONFIG RESETSTAT resets them all through the first.
func (c *Commands) RegisterCommandstats(s *stat.Section) {
	s.OnReset(c.Reset)
	each := func(name, help string, of func(Stat) float64) {
		s.Labelled(name, help, stat.Count, "command", func(emit func(string, float64)) {
			for id, name := range c.names {
				if t := c.Stat(id); t != (Stat{}) {
					emit(name, of(t))
				}
			}
		})
	}
	each("command_calls_total", "calls of each command", func(t Stat) float64 { return float64(t.Calls) })
	each("command_seconds_total", "execution time of each command", func(t Stat) float64 { return float64(t.Micros) / 1e6 })
	each("command_rejected_total", "calls that were refused before they ran", func(t Stat) float64 { return float64(t.Rejected) })
	each("command_failed_total", "calls that returned an error", func(t Stat) float64 { return float64(t.Failed) })
	s.Rows("calls, time and refusals of every command called so far", func(emit func(name, value string)) {
		for id, name := range c.names {
			t := c.Stat(id)
			if t == (Stat{}) {
				continue
			}
			perCall := 0.0
			if t.Calls > 0 {
				perCall = float64(t.Micros) / float64(t.Calls)
			}
			emit("cmdstat_"+infoName(name), "calls="+strconv.FormatInt(t.Calls, 10)+
				",usec="+strconv.FormatInt(t.Micros, 10)+
				",usec_per_call="+strconv.FormatFloat(perCall, 'f', 2, 64)+
				",rejected_calls="+strconv.FormatInt(t.Rejected, 10)+
				",failed_calls="+strconv.FormatInt(t.Failed, 10))
		}
	})
}

// RegisterErrorstats: see RegisterCommandstats.
func (c *Commands) RegisterErrorstats(s *stat.Section) {
	each := func(emit func(code string, n int64)) {
		known := *c.errors.known.Load()
		for _, code := range slices.Sorted(maps.Keys(known)) {
			if n := known[code].Load(); n > 0 {
				emit(code, n)
			}
		}
	}
	s.Labelled("errors_total", "error replies by their first word, or other if that is not in capitals", stat.Count, "code", func(emit func(string, float64)) {
		var other int64
		each(func(code string, n int64) {
			// Metrics need no login, and a script's error can begin with a key or a value.
			if strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") == "" {
				emit(code, float64(n))
			} else {
				other += n
			}
		})
		if other > 0 {
			emit("other", float64(other))
		}
	})
	s.Rows("error replies by code", func(emit func(name, value string)) {
		each(func(code string, n int64) { emit("errorstat_"+infoName(code), "count="+strconv.FormatInt(n, 10)) })
	})
}

// RegisterLatencystats: see RegisterCommandstats.
func (c *Commands) RegisterLatencystats(s *stat.Section) {
	s.Rows("percentiles of the time commands took, in microseconds", func(emit func(name, value string)) {
		if !c.tracking.Load() {
			return
		}
		percents := c.percents.Load().([]float64)
		for id, name := range c.names {
			h := c.Latency(id)
			if h == nil {
				continue
			}
			parts := make([]string, len(percents))
			for i, p := range percents {
				parts[i] = "p" + strconv.FormatFloat(p, 'f', -1, 64) + "=" +
					strconv.FormatFloat(float64(h.Percentile(p))/1000, 'f', 3, 64)
			}
			emit("latency_percentiles_usec_"+infoName(name), strings.Join(parts, ","))
		}
	})
}

// infoName replaces what would break an INFO line.
func infoName(s string) string {
	if strings.ContainsAny(s, "#:\n\r") {
		return strings.NewReplacer("#", "_", ":", "_", "\n", "_", "\r", "_").Replace(s)
	}
	return s
}

// MaxErrorCodes bounds the error codes that are counted one by one: scripts can invent any
// number of them. The rest of those is counted under ErrorOverflow; ours are few.
const (
	MaxErrorCodes = 128
	ErrorOverflow = "ERRORSTATS_OVERFLOW"
)

// errorCounts counts by code. The map is replaced whole when a code appears for the first
// time, so that counting takes no lock.
type errorCounts struct {
	known atomic.Pointer[map[string]*atomic.Int64]

	mu sync.Mutex // orders replacements of known
}

func (e *errorCounts) count(code string, invented bool) {
	n := (*e.known.Load())[code]
	if n == nil {
		n = e.learn(code, invented)
	}
	n.Add(1)
}

func (e *errorCounts) learn(code string, invented bool) *atomic.Int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	old := *e.known.Load()
	if n := old[code]; n != nil {
		return n
	}
	if invented && len(old) >= MaxErrorCodes {
		code = ErrorOverflow
		if n := old[code]; n != nil {
			return n
		}
	}
	next := make(map[string]*atomic.Int64, len(old)+1)
	for k, v := range old {
		next[k] = v
	}
	n := new(atomic.Int64)
	next[strings.Clone(code)] = n
	e.known.Store(&next)
	return n
}

func (e *errorCounts) reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known.Store(&map[string]*atomic.Int64{})
}

// Micros is the time all calls took, in µs.
func (c *Commands) Micros() (us int64) {
	for word := range (len(c.names) + 63) / 64 {
		var used uint64
		for _, s := range c.shards {
			used |= s.used[word].Load()
		}
		for ; used != 0; used &= used - 1 {
			us += c.Stat(64*word + bits.TrailingZeros64(used)).Micros
		}
	}
	return us
}
