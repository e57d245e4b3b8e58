package host

import (
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/shard"
)

// ShardDriver makes a shard.Controller safe for concurrent use.
type ShardDriver struct {
	log     *logging.Log
	changed *Notifier                   // notified of every new state
	wake    chan struct{}               // capacity 1: the worker has a task
	state   atomic.Pointer[shard.State] // written under mu
	samples atomic.Uint64               // the last Seq of a shard.Health or shard.Disk

	// mu is taken after stripes and before Dispatcher.mu. Its holder waits for nothing else, so the agent's loop may take it.
	mu struct {
		sync.Mutex
		controller *shard.Controller
		admit      func(shard.Admission) // nil before Enforce
	}
}

// NewShardDriver returns a driver that notifies changed of every new state.
func NewShardDriver(cfg shard.Config, log *logging.Log, changed *Notifier) *ShardDriver {
	d := &ShardDriver{log: log, changed: changed, wake: make(chan struct{}, 1)}
	d.mu.controller = shard.New(cfg)
	d.state.Store(new(d.mu.controller.State()))
	return d
}

// State returns the current state, which the caller must not modify. It takes no lock.
func (d *ShardDriver) State() *shard.State { return d.state.Load() }

// Changed returns a channel that is closed at the next change of state, or earlier. Read State after this call.
func (d *ShardDriver) Changed() <-chan struct{} { return d.changed.Next() }

// Wake returns the channel that tells the role worker that it has a task.
func (d *ShardDriver) Wake() <-chan struct{} { return d.wake }

// NextSeq returns the Seq of a new shard.Health or shard.Disk. Call it before taking the sample.
func (d *ShardDriver) NextSeq() uint64 { return d.samples.Add(1) }

// Filling reports whether the data set is being loaded, in place or beside the old data.
func (d *ShardDriver) Filling() bool {
	a := d.State().Admission
	return a.Loading || a.LoadingInBackground
}

// Partial reports whether the node has isolated incomplete data, which it must not serve or save. See shard.HoldPartial.
func (d *ShardDriver) Partial() bool { return d.State().Admission.Holds&shard.HoldPartial != 0 }

// Enforce passes the current admission state, and every later one, to admit.
func (d *ShardDriver) Enforce(admit func(shard.Admission)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.admit = admit
	admit(d.State().Admission)
}

// Step returns once the resulting state is in force.
func (d *ShardDriver) Step(in shard.Input) shard.Effects {
	d.mu.Lock()
	old, e := d.State(), d.mu.controller.Step(in)
	if e.State != *old {
		d.state.Store(new(e.State))
		d.changed.Notify()
	}
	if a := e.State.Admission; a != old.Admission && d.mu.admit != nil {
		d.mu.admit(a)
	}
	d.mu.Unlock()
	if e.Wake {
		select {
		case d.wake <- struct{}{}:
		default:
		}
	}
	if e.State.Phase != old.Phase {
		d.log.Verbose("Role phase changed from %s to %s.", old.Phase, e.State.Phase)
	}
	return e
}
