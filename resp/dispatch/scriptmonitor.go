package dispatch

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// slowScript is what others see of a script that runs over its time.
type slowScript struct {
	// Immutable.
	name    string
	eval    bool
	trusted bool // our primary sent it
	argv    [][]byte
	start   int64         // Dispatcher.clock
	worker  int           // its index
	ended   chan struct{} // closed once the script no longer holds the busy gate

	// Any goroutine.
	wrote  atomic.Bool
	killed atomic.Bool
	die    atomic.Bool // the node ends: also when it wrote
}

// ScriptAlive reports whether a script was seen running within the last quarter of a second: what seems to hang then does not.
// Any goroutine.
func (d *Dispatcher) ScriptAlive() bool {
	return d.scripts.Load() > 0 && d.clock()-d.scriptPulse.Load() < int64(time.Second/4)
}

// SetScriptLimit sets busy-reply-threshold: how long a script may run before others are told that the node is busy;
// 0 and less: for ever.
func (d *Dispatcher) SetScriptLimit(ms int64) { d.scriptLimit.Store(ms * 1e6) }

// SetScriptsAllowAll lets scripts run what they may not (DEBUG SET-DISABLE-DENY-SCRIPTS).
func (d *Dispatcher) SetScriptsAllowAll(on bool) { d.scriptsAllowAll.Store(on) }

// scriptIsSlow closes the gate for everything that has to wait for the script.
func (d *Dispatcher) scriptIsSlow(w *worker, c *command.Ctx) *slowScript {
	s := &slowScript{
		name: w.script.rules.Name, eval: w.script.rules.Eval, trusted: w.client.policy.replays, start: w.script.start,
		worker: w.index, ended: make(chan struct{}),
	}
	for _, a := range c.Argv {
		s.argv = append(s.argv, append([]byte(nil), a...))
	}
	s.wrote.Store(w.script.dirty)
	d.mu.Lock()
	d.mu.slow = append(d.mu.slow, s)
	d.gates.set(GateBusy, true)
	d.mu.Unlock()
	if d.scriptSlow != nil {
		d.scriptSlow(s.name, (d.clock()-s.start)/1e6)
	}
	return s
}

func (d *Dispatcher) scriptEnded(s *slowScript) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, other := range d.mu.slow {
		if other == s {
			d.mu.slow = append(d.mu.slow[:i], d.mu.slow[i+1:]...)
			break
		}
	}
	d.gates.set(GateBusy, len(d.mu.slow) > 0)
	close(s.ended)
}

// killableScript returns the script that SCRIPT KILL (eval) or FUNCTION KILL stops.
func (d *Dispatcher) killableScript(eval bool) (*slowScript, resp.Error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.mu.slow) == 0 {
		return nil, resp.ErrNotBusy
	}
	s := d.mu.slow[0]
	for _, other := range d.mu.slow {
		if other.eval == eval {
			s = other
			break
		}
	}
	switch {
	case s.trusted:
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

// DropScripts ends all scripts that run over their time, whatever they have done: the node ends and saves nothing.
func (d *Dispatcher) DropScripts() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.mu.slow {
		s.die.Store(true)
	}
}

// EndScripts interrupts every script from now on, however long it has run. The node must end without saving.
func (d *Dispatcher) EndScripts() { d.scriptsEnded.Store(true) }

// Busy is what clients are told while a script runs over its time; "" when none does. Any goroutine.
func (d *Dispatcher) Busy() resp.Error {
	if Gate(d.gates.Load())&GateBusy == 0 {
		return ""
	}
	return d.busyError()
}

// busyError is what clients are told while scripts run over their time.
func (d *Dispatcher) busyError() resp.Error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.mu.slow) > 0 && !d.mu.slow[0].eval {
		return resp.ErrBusyFunction
	}
	return resp.ErrBusyScript
}
