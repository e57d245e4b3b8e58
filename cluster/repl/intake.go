package repl

import (
	"errors"
	"fmt"
	"sync"

	"github.com/sextantdb/sextant/cluster/shard/progress"
)

// intake is a progress.Intake with its lock. It belongs to the node rather than to a link, because a stopped link still applies what
// was promised.
type intake struct {
	sync.Mutex
	progress.Intake
}

// Promised returns the offset that this replica has acknowledged but not applied yet, or 0. While it is not 0, the data files do not
// prove what the node has acknowledged.
func (e *Engine) Promised() int64 { return e.asReplica.promised() }

func (e *replicaSide) promised() int64 {
	e.intake.Lock()
	defer e.intake.Unlock()
	return e.intake.Promised()
}

func (l *link) copyState() progress.Copy {
	data := l.e.data.get()
	return progress.Copy{
		Strict: l.e.strict(), Durable: l.e.durable(), Current: !l.status().Behind(), Flawed: data.diverged != nil || !data.valid,
	}
}

// mustEnd reports whether the applier must return. A stopped link first keeps its promise, unless the process is ending.
func (l *link) mustEnd() bool {
	return l.stopped.Load() && (l.e.promised() == 0 || l.e.lifetime.Err() != nil)
}

// settle ends the promise, if there is one. After an error the promise remains, so this node cannot be elected.
// REQUIRES: the applier has processed or given up every byte that was received.
func (l *link) settle() error {
	e := l.e
	if e.promised() == 0 {
		return nil
	}
	e.intake.Lock()
	broken := e.intake.Broken(l.copyState())
	e.intake.Unlock()
	if broken {
		if err := l.resign(); err != nil {
			return fmt.Errorf("leaving the in-sync set after an acknowledged write could not be applied: %w", err)
		}
	}
	e.endPromise()
	e.storage.PromiseSettled()
	if broken { // the primary would credit this connection's acknowledgements to the new incarnation
		return errBrokenPromise
	}
	return nil
}

var errBrokenPromise = errors.New("this replica has left the in-sync set, because it could not apply an acknowledged write")

func (e *replicaSide) endPromise() {
	e.intake.Lock()
	defer e.intake.Unlock()
	e.intake.Settle()
}
