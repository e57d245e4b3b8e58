package scripts

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/store"
)

// Monitor is the state that the scripts of all workers share: their settings, their number, and which of them are slow. The dispatcher
// has one, and any goroutine may use it. gate.Busy is closed while a script is slow, and for good once one was dropped halfway.
type Monitor struct {
	// Immutable.
	gates *gate.Word // gate.Busy changes under mu
	clock func() int64
	hooks Hooks

	limitNs  atomic.Int64 // see SetScriptLimit
	allowAll atomic.Bool  // see SetScriptsAllowAll
	stopping atomic.Bool  // see EndScripts
	partial  atomic.Bool  // see Partial; written under mu
	lastSeen atomic.Int64 // when a script was last seen running

	begun     atomic.Bool  // a script has begun since the last call of Quiet
	quietFrom atomic.Int64 // when Quiet becomes true again

	mu struct {
		sync.Mutex
		slow []*slowScript // oldest first
	}

	token Token

	exclusiveMs atomic.Int64 // see Holder.AdmitUntil, or 0; written by the Exclusive holder of token
	_           [64]byte

	stripes [store.MaxStripes]atomic.Int32 // the number of Holders that have noted each stripe
}

// Hooks are called by a slow script, which holds its stripes. Each may be nil.
type Hooks struct {
	Slow func(name string, ms int64) // it has just become slow
	Drop func(halfway bool) bool     // reports whether it must end
}

// NewMonitor returns a Monitor without a time limit. clock returns nanoseconds.
func NewMonitor(gates *gate.Word, clock func() int64, hooks Hooks) *Monitor {
	return &Monitor{gates: gates, clock: clock, hooks: hooks}
}

// NoteScript records for Quiet that a script begins.
func (m *Monitor) NoteScript() {
	if !m.begun.Load() {
		m.begun.Store(true)
	}
}

// Running returns the number of scripts that hold the Token.
func (m *Monitor) Running() int64 { return m.token.Scripts() }

// HoldsStripe reports whether a running script has locked a stripe for one of its keys.
func (m *Monitor) HoldsStripe(stripe int) bool { return m.stripes[stripe].Load() > 0 }

// Quiet reports whether no script has begun for about a second. mono is the time in nanoseconds.
func (m *Monitor) Quiet(mono int64) bool {
	if m.begun.Load() {
		m.begun.Store(false)
		m.quietFrom.Store(mono + int64(time.Second))
	}
	return mono >= m.quietFrom.Load()
}

// Partial reports whether the store has a part of a dropped script's writes.
func (m *Monitor) Partial() bool { return m.partial.Load() }

// Stopping reports whether EndScripts has been called.
func (m *Monitor) Stopping() bool { return m.stopping.Load() }

// slowScript is the shared state of a script that has exceeded busy-reply-threshold.
type slowScript struct {
	// Immutable.
	name     string
	eval     bool
	replayed bool // see Caller.Replayed
	argv     [][]byte
	start    int64         // Monitor.clock
	worker   int           // its index
	ended    chan struct{} // closed once the script no longer holds the busy gate

	state atomic.Int32 // any goroutine; it leaves unwritten at most once, so a kill and the first write exclude each other
}

// The states of a slowScript.
const (
	unwritten int32 = iota
	written
	killed
)

// become changes the state to written or killed, and reports false if it is the other one already.
func (s *slowScript) become(state int32) bool {
	return s.state.CompareAndSwap(unwritten, state) || s.state.Load() == state
}

// killReason is the error with which a killed script ends.
func (s *slowScript) killReason() string {
	if s.eval {
		return "Script killed by user with SCRIPT KILL..."
	}
	return "Script killed by user with FUNCTION KILL."
}

// ScriptAlive reports whether a script was seen running within the last quarter of a second, so that its loop is not stalled.
// Any goroutine.
func (m *Monitor) ScriptAlive() bool {
	return m.Running() > 0 && m.clock()-m.lastSeen.Load() < int64(time.Second/4)
}

// SetScriptLimit sets busy-reply-threshold: how long a script may run before other clients get BUSY.
// Zero or less means no limit.
func (m *Monitor) SetScriptLimit(ms int64) { m.limitNs.Store(ms * 1e6) }

// SetScriptsAllowAll lets scripts run commands with the NoScript flag (DEBUG SET-DISABLE-DENY-SCRIPTS).
func (m *Monitor) SetScriptsAllowAll(on bool) { m.allowAll.Store(on) }

// addSlow registers a script that has exceeded the time limit, and closes gate.Busy.
func (m *Monitor) addSlow(s *slowScript) {
	m.mu.Lock()
	m.mu.slow = append(m.mu.slow, s)
	m.gates.Set(gate.Busy, true)
	m.mu.Unlock()
	if m.hooks.Slow != nil {
		m.hooks.Slow(s.name, (m.clock()-s.start)/1e6)
	}
}

// removeSlow undoes addSlow when the script ends.
func (m *Monitor) removeSlow(s *slowScript) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.slow = slices.DeleteFunc(m.mu.slow, func(other *slowScript) bool { return other == s })
	m.gates.Set(gate.Busy, len(m.mu.slow) > 0 || m.Partial())
	close(s.ended)
}

// oldestSlow returns the first of the slow scripts, or nil.
func (m *Monitor) oldestSlow() *slowScript {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.mu.slow) == 0 {
		return nil
	}
	return m.mu.slow[0]
}

// killableScript returns the script that SCRIPT KILL (eval) or FUNCTION KILL stops.
func (m *Monitor) killableScript(eval bool) (*slowScript, resp.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.mu.slow) == 0 {
		if m.Partial() {
			return nil, resp.ErrUnkillable
		}
		return nil, resp.ErrNotBusy
	}
	s := m.mu.slow[0]
	for _, other := range m.mu.slow {
		if other.eval == eval {
			s = other
			break
		}
	}
	switch {
	case s.replayed:
		return nil, resp.ErrUnkillableMaster
	case s.state.Load() == written:
		return nil, resp.ErrUnkillable
	case eval && !s.eval:
		return nil, resp.ErrBusyFunction
	case !eval && s.eval:
		return nil, resp.ErrBusyScript
	}
	return s, ""
}

// notePartialWrites keeps clients and other scripts from the writes of a dropped script, which must still hold its stripes.
func (m *Monitor) notePartialWrites() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.partial.Store(true)
	m.gates.Set(gate.Busy, true)
}

// EndScripts interrupts every script from now on, however long it has run. The node must end without saving.
func (m *Monitor) EndScripts() { m.stopping.Store(true) }

// Busy returns the error that clients get while a script is slow, or "" if none is. Any goroutine.
func (m *Monitor) Busy() resp.Error {
	if m.gates.Closed()&gate.Busy == 0 {
		return ""
	}
	return m.BusyError()
}

// BusyError returns the BUSY error for the oldest slow script.
func (m *Monitor) BusyError() resp.Error {
	if s := m.oldestSlow(); s != nil && !s.eval {
		return resp.ErrBusyFunction
	}
	return resp.ErrBusyScript
}
