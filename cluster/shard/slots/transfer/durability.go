package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file performs the actions that put a move on disk; see protocol.Rule.

const (
	// tailTimeout bounds the part of the freeze that the target spends on syncing the last writes to its append-only file.
	tailTimeout = time.Second
	// replicaDialTimeout bounds the login to a replica.
	replicaDialTimeout = 5 * time.Second
	// forwardInterval is how long the source collects writes while it waits for a disk.
	forwardInterval = 5 * time.Millisecond
)

// Files are the node's data files and its export log.
type Files interface {
	protocol.Files
	// Exist reports whether a data file exists or is being written.
	Exist() bool
	// Store returns when the data files durably hold all earlier changes. Without an append-only file it saves a snapshot.
	Store(context.Context) error
	// ScheduleSave starts a background save as soon as possible, if the node has save points.
	ScheduleSave()
	// ReadExports returns the export log, or fs.ErrNotExist.
	ReadExports() ([]byte, error)
	// WriteExports durably replaces the export log. nil removes it.
	WriteExports([]byte) error
}

// task is a function that runs beside the job's goroutine.
type task struct {
	done chan struct{}
	err  error // valid once done is closed
}

func (e *Engine) spawn(f func() error) *task {
	t := &task{done: make(chan struct{})}
	e.workers.Go(func() {
		defer close(t.done)
		t.err = f()
	})
	return t
}

// within waits up to d for the result.
func (t *task) within(d time.Duration) (finished bool, _ error) {
	select {
	case <-t.done:
		return true, t.err
	default:
		if d == 0 {
			return false, nil
		}
	}
	select {
	case <-t.done:
		return true, t.err
	case <-time.After(d):
		return false, nil
	}
}

func (x *exporter) forwardDuring(t *task) error {
	return x.forwardUntil(func() (bool, error) { return t.within(0) })
}

// forwardUntil sends writes and keepalives until done reports true or an error.
func (x *exporter) forwardUntil(done func() (bool, error)) error {
	for {
		if finished, err := done(); finished || err != nil {
			return err
		}
		if x.out.pending() < frameBytes {
			if !sleep.For(x.job.ctx, forwardInterval) {
				return context.Cause(x.job.ctx)
			}
		}
		if err := x.drain(); err != nil {
			return err
		}
		if err := x.call(protocol.Frame{Kind: protocol.FrameCommands}); err != nil {
			return err
		}
	}
}

// logExport puts the slots in the export logs of the shard until the job ends.
func (x *exporter) logExport(replicas []*topology.Node) error {
	j := x.job
	return x.forwardDuring(x.spawn(func() error {
		return x.withReplicas(j.ctx, j, replicas, roleLog, func() error {
			unpin, err := x.pin(j.slots)
			context.AfterFunc(j.ctx, unpin)
			return err
		})
	}))
}

func (m *importer) startStore(local bool, replicas []*topology.Node) {
	m.storing = m.spawn(func() error {
		return m.withReplicas(m.attempt, m.job, replicas, roleStore, func() error {
			if !local {
				return nil
			}
			if err := m.Files.Store(m.attempt); err != nil {
				return fmt.Errorf("cannot store the copy: %w", err)
			}
			return nil
		})
	})
}

// withReplicas runs own while replicas carry out role, and waits for all of them.
func (e *Engine) withReplicas(ctx context.Context, j *job, replicas []*topology.Node, role string, own func() error) error {
	var tasks []*task
	for _, replica := range replicas {
		tasks = append(tasks, e.spawn(func() error { return e.askReplica(ctx, j, replica, role) }))
	}
	if err := own(); err != nil {
		return err
	}
	for _, t := range tasks {
		<-t.done
		if t.err != nil {
			return t.err
		}
	}
	return context.Cause(ctx)
}

// askReplica fails only if the replica reports that its disk does. A replica that is down or not synchronized keeps
// its older files, which rank below this node's.
func (e *Engine) askReplica(ctx context.Context, j *job, replica *topology.Node, role string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	request := e.spawn(func() error { return e.requestOfReplica(ctx, j, replica, role) })
	for finished := false; !finished; finished, _ = request.within(retryInterval) {
		if !protocol.IsLiveReplica(e.cluster.View(), replica.ID) {
			cancel(errors.New("it has failed or left the shard"))
		}
	}
	err := causeOr(ctx, request.err)
	if err == nil && role == roleLog {
		context.AfterFunc(ctx, func() { cancel(nil) }) // the replica keeps the slots pinned while the connection is open
		return nil
	}
	cancel(nil)
	if _, failed := errors.AsType[*peerError](err); failed {
		return fmt.Errorf("node %s: %w", replica.ID, err)
	}
	if err != nil && j.ctx.Err() == nil {
		e.Listen(Event{Kind: NotStored, Job: j.id, Peer: replica.ID.String(), Err: err})
	}
	return nil
}

// requestOfReplica leaves the connection open until ctx ends.
func (e *Engine) requestOfReplica(ctx context.Context, j *job, replica *topology.Node, role string) error {
	l, err := e.dialAs(ctx, j, replica, role, replicaDialTimeout)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.conn.Close() })
	offset, _ := e.Shard.Position()
	if err := l.send(protocol.Frame{Kind: protocol.FrameSync, Number: uint64(max(offset, 0))}); err != nil {
		return err
	}
	for {
		if f, err := l.receive(); err != nil || f.Kind == protocol.FrameAck && f.Number == protocol.AckStored {
			return err
		}
	}
}

// servePrimary is a replica's end of requestOfReplica. It reports only disk errors, and otherwise just closes the connection.
func (e *Engine) servePrimary(l *link, role string, slots slot.Set) error {
	request, err := l.receive()
	if err != nil {
		return nil //nolint:nilerr // the primary logs the lost connection
	}
	if role == roleLog {
		unpin, err := e.pin(slots)
		defer unpin()
		if err == nil && l.send(protocol.Frame{Kind: protocol.FrameAck, Number: protocol.AckStored}) == nil {
			_, _ = l.receive() // returns when the job has ended
		}
		return err
	}
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	storing := e.spawn(func() error { return e.storeReplica(ctx, int64(request.Number)) })
	for {
		finished, err := storing.within(time.Second)
		switch {
		case errors.Is(err, errNotFollowing), ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("cannot store the copy: %w", err)
		case finished:
			_ = l.send(protocol.Frame{Kind: protocol.FrameAck, Number: protocol.AckStored})
			return nil
		case l.send(protocol.Frame{Kind: protocol.FrameAck, Number: protocol.AckStoring}) != nil:
			return nil
		}
	}
}

var errNotFollowing = errors.New("the replica is not synchronized")

func (e *Engine) storeReplica(ctx context.Context, offset int64) error {
	if !e.Files.Persistent() {
		return nil
	}
	var at int64
	var following bool
	deadline := time.Now().Add(peerTimeout)
	err := await(ctx, func() bool {
		at, following = e.Shard.Position()
		return !following || at >= offset || time.Now().After(deadline)
	})
	if err != nil || !following || at < offset {
		return errNotFollowing
	}
	return e.Files.Store(ctx)
}
