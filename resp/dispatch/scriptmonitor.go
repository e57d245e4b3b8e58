package dispatch

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
)

// scriptMonitor is the state that the scripts of all workers share: their settings, their number, and which of them are slow. Any
// goroutine may use it.
type scriptMonitor struct {
	// Immutable.
	gates  *gate.Word // GateBusy changes under mu
	clock  func() int64
	onSlow func(name string, ms int64) // may be nil

	limitNs  atomic.Int64 // see SetScriptLimit
	allowAll atomic.Bool  // see SetScriptsAllowAll
	stopping atomic.Bool  // see EndScripts
	starving atomic.Int64 // commands that need all stripes and have long waited for scripts
	lastSeen atomic.Int64 // when a script was last seen running

	begun     atomic.Bool  // a script has begun since the last WithoutScripts
	quietFrom atomic.Int64 // when WithoutScripts may succeed again

	mu struct {
		sync.Mutex
		slow []*slowScript // oldest first
	}

	_       [64]byte     // every script writes the next field
	running atomic.Int64 // commands between begin and end
	_       [64]byte
}

// begin counts a script before it locks its stripes; see noScript. With maySleep, it first lets starving commands run, because
// overlapping scripts never leave all stripes free at once. Those commands give up when a script becomes slow.
func (m *scriptMonitor) begin(maySleep bool) {
	for wait := lockWaitLeast; maySleep && m.starving.Load() > 0; wait = min(2*wait, lockWaitMost) {
		time.Sleep(wait) // a command does not signal that it has its stripes
	}
	if !m.begun.Load() {
		m.begun.Store(true)
	}
	m.running.Add(1)
}

func (m *scriptMonitor) end() { m.running.Add(-1) }

// slowScript is the shared state of a script that has exceeded busy-reply-threshold.
type slowScript struct {
	// Immutable.
	name     string
	eval     bool
	replayed bool // see policy.replays
	argv     [][]byte
	start    int64         // Dispatcher.clock
	worker   int           // its index
	ended    chan struct{} // closed once the script no longer holds the busy gate

	// Any goroutine.
	wrote  atomic.Bool
	killed atomic.Bool
	die    atomic.Bool // the node is stopping, so it ends even if it has written
}

// ScriptAlive reports whether a script was seen running within the last quarter of a second, so that its loop is not stalled.
// Any goroutine.
func (m *scriptMonitor) ScriptAlive() bool {
	return m.running.Load() > 0 && m.clock()-m.lastSeen.Load() < int64(time.Second/4)
}

// SetScriptLimit sets busy-reply-threshold: how long a script may run before other clients get BUSY.
// Zero or less means no limit.
func (m *scriptMonitor) SetScriptLimit(ms int64) { m.limitNs.Store(ms * 1e6) }

// SetScriptsAllowAll lets scripts run commands with the NoScript flag (DEBUG SET-DISABLE-DENY-SCRIPTS).
func (m *scriptMonitor) SetScriptsAllowAll(on bool) { m.allowAll.Store(on) }

// addSlow registers a script that has exceeded the time limit, and closes GateBusy.
func (m *scriptMonitor) addSlow(s *slowScript) {
	m.mu.Lock()
	m.mu.slow = append(m.mu.slow, s)
	m.gates.Set(GateBusy, true)
	m.mu.Unlock()
	if m.onSlow != nil {
		m.onSlow(s.name, (m.clock()-s.start)/1e6)
	}
}

// removeSlow undoes addSlow when the script ends.
func (m *scriptMonitor) removeSlow(s *slowScript) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.slow = slices.DeleteFunc(m.mu.slow, func(other *slowScript) bool { return other == s })
	m.gates.Set(GateBusy, len(m.mu.slow) > 0)
	close(s.ended)
}

// oldestSlow returns the first of the slow scripts, or nil.
func (m *scriptMonitor) oldestSlow() *slowScript {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.mu.slow) == 0 {
		return nil
	}
	return m.mu.slow[0]
}

// killableScript returns the script that SCRIPT KILL (eval) or FUNCTION KILL stops.
func (m *scriptMonitor) killableScript(eval bool) (*slowScript, resp.Error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.mu.slow) == 0 {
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
	case s.wrote.Load():
		return nil, resp.ErrUnkillable
	case eval && !s.eval:
		return nil, resp.ErrBusyFunction
	case !eval && s.eval:
		return nil, resp.ErrBusyScript
	}
	return s, ""
}

// DropScripts ends all slow scripts, even those that have written. The node must end without saving.
func (m *scriptMonitor) DropScripts() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.mu.slow {
		s.die.Store(true)
	}
}

// EndScripts interrupts every script from now on, however long it has run. The node must end without saving.
func (m *scriptMonitor) EndScripts() { m.stopping.Store(true) }

// Busy returns the error that clients get while a script is slow, or "" if none is. Any goroutine.
func (m *scriptMonitor) Busy() resp.Error {
	if m.gates.Closed()&GateBusy == 0 {
		return ""
	}
	return m.busyError()
}

// busyError returns the BUSY error for the oldest slow script.
func (m *scriptMonitor) busyError() resp.Error {
	if s := m.oldestSlow(); s != nil && !s.eval {
		return resp.ErrBusyFunction
	}
	return resp.ErrBusyScript
}
