package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/slots/protocol"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// syncBytes is how far an import runs ahead of the target's replicas.
	syncBytes = 2 << 20
	// pullAttempts bounds the attempts of CLUSTER MIGRATION IMPORT. With the growing delay they take about three minutes.
	pullAttempts = 40
)

var (
	errFewDatabases = errors.New("cluster-databases is too low on the target")
	errWithheld     = errors.New("the target is running a cluster command that needs the slots to be empty")
)

// importer is the target's end of one attempt. The job's goroutine owns it.
type importer struct {
	*Engine
	job        *job
	attempt    context.Context // ends with the connection
	replayer   *dispatch.Replayer
	shard      bus.ShardID
	generation uint64 // of the store when the import began
	ready      uint64 // the last map version at which the source may propose the handoff; 0 if none
	unsynced   int
	noEvict    bool  // the job fails rather than evict before the handoff
	reserve    int64 // the evictable bytes that the import must leave to the node
	next       call
	storing    *task // the last request to store the copy
	tail       bool  // writes were applied after that request
}

// pull runs a job that was started at the target. As in Redis, it retries and follows a failover of the source.
func (e *Engine) pull(j *job) error {
	first, _ := j.slots.Next(0)
	for attempt := int64(1); ; attempt++ {
		v := e.cluster.View()
		owner, owned := v.OwnerOf(first)
		if !owned || owner == v.Me {
			return protocol.ErrReassign
		}
		e.update(j, func(s *status) { s.phase, s.peer = connecting, v.Nodes[owner].ID })
		l, err := e.dial(j, &v.Nodes[owner])
		if err == nil {
			err = e.receive(j, l)
		}
		if err == nil || attempt == pullAttempts || permanent(err) || j.ctx.Err() != nil {
			return err
		}
		e.update(j, func(s *status) { s.phase, s.message, s.retries = connecting, err.Error(), attempt })
		if err := sleep(j.ctx, time.Duration(attempt)*retryInterval); err != nil {
			return err
		}
	}
}

// permanent reports whether another attempt would fail for the same reason.
func permanent(err error) bool {
	return errors.Is(err, errNoMemory) || errors.Is(err, errWouldEvict) || errors.Is(err, errFewDatabases) || errors.Is(err, protocol.ErrFlushed)
}

// receive runs the target's end of j. A nil result means that this shard owns the slots.
func (e *Engine) receive(j *job, l *link) error {
	attempt, end := context.WithCancel(j.ctx)
	m := &importer{Engine: e, job: j, attempt: attempt, replayer: e.disp.NewReplayer()}
	defer e.settle(j)
	defer j.reserved.Store(0)
	defer j.received.Store(0)
	err := m.serve(l)
	end()
	e.hangUp(l, err)
	if m.ready == 0 {
		return err
	}
	// The decision is usually on its way, and a fence would disturb the next job's handoff.
	patience, cancel := context.WithTimeout(e.life, retryInterval)
	defer cancel()
	_ = m.awaitMap(patience, m.ready+1)
	if v, undecided := e.outcome(m.ready); undecided != nil || v.ShardOwns(m.shard, &j.slots) {
		return undecided
	}
	return err
}

// serve handles frames until the connection ends. Only the slot map tells whether the job succeeded.
func (m *importer) serve(l *link) error {
	for {
		f, err := l.receive()
		if err != nil {
			return err
		}
		m.job.ackedAt.Store(time.Now().Unix())
		ctx, cancel := context.WithTimeoutCause(m.job.ctx, peerTimeout, errors.New("timed out waiting for a replica, an fsync, a pause or the slot map"))
		err = m.handle(ctx, f)
		cancel()
		if err != nil {
			return err
		}
		progress, err := m.progress()
		if err != nil {
			return err
		}
		if err := l.send(protocol.Frame{Kind: protocol.FrameAck, Number: progress}); err != nil {
			return err
		}
	}
}

func (m *importer) handle(ctx context.Context, f protocol.Frame) error {
	switch {
	case m.job.claims == (f.Kind == protocol.FrameBegin): // it comes first, and once
	case f.Kind == protocol.FrameBegin:
		return m.begin(ctx, f)
	case m.Store.Generation() != m.generation:
		return protocol.ErrFlushed
	case f.Kind == protocol.FrameSize:
		return m.admit(f.Number, string(f.Payload) == sizeNoEvict)
	case f.Kind == protocol.FrameLibrary:
		return m.loadLibrary(ctx, f.Payload)
	case f.Kind == protocol.FrameCommands && f.Number >= uint64(m.Store.Databases()):
		return fmt.Errorf("%w: the slots have keys in database %d", errFewDatabases, f.Number)
	case f.Kind == protocol.FrameCommands:
		return m.apply(ctx, int(f.Number), f.Payload)
	case f.Kind == protocol.FrameSync:
		return m.storeImport(ctx, f.Number)
	case f.Kind == protocol.FrameReady:
		return m.confirm(ctx, f.Number)
	}
	return fmt.Errorf("unexpected frame %q %d from the source", f.Kind, f.Number)
}

func (m *importer) awaitMap(ctx context.Context, version uint64) error {
	return await(ctx, func() bool { return m.cluster.View().SlotVer >= version })
}

func (m *importer) begin(ctx context.Context, f protocol.Frame) error {
	j := m.job
	if m.shard = m.cluster.View().Shard; !bytes.Equal(f.Payload, m.shard[:]) {
		return errors.New("the node has moved to another shard")
	}
	if err := m.awaitMap(ctx, f.Number); err != nil {
		return err
	}
	if err := m.awaitRelease(ctx, &j.slots); err != nil {
		return err
	}
	if err := m.checkOwner(); err != nil {
		return err
	}
	_ = m.ask(core.Admin{Kind: core.AdminPrepareImport}) // the election of a new shard can outlast the reply
	if err := await(ctx, func() bool { v := m.cluster.View(); return v.Serving && v.State == topology.StateOK }); err != nil {
		return err
	}
	if err := m.replayer.Refusal(); err != nil {
		return err
	}
	m.enter(j, copying)
	return m.changeTransit(ctx, func(txn *store.Txn, t *topology.Transit) error {
		for s := range j.slots.All {
			if selectNonEmpty(txn, s, 0) {
				return fmt.Errorf("slot %d already has keys", s)
			}
		}
		m.generation = m.Store.Generation()
		m.claim(j)
		t.Incoming.Union(&j.slots)
		return nil
	})
}

// checkOwner verifies that the slots are the source's to give.
func (m *importer) checkOwner() error {
	v := m.cluster.View()
	at, known := v.Find(m.job.peer)
	switch {
	case v.Shard != m.shard || v.Role != topology.RolePrimary:
		return protocol.ErrDemoted
	case !known || v.Nodes[at].Shard == m.shard || !v.ShardOwns(v.Nodes[at].Shard, &m.job.slots) || v.Opened.Intersects(&m.job.slots):
		return protocol.ErrReassign
	}
	return nil
}

// confirm promises to keep the copy until a map version after version is decided.
func (m *importer) confirm(ctx context.Context, version uint64) error {
	m.enter(m.job, handingOff)
	if err := m.awaitMap(ctx, version); err != nil {
		return err
	}
	if err := m.checkOwner(); err != nil {
		return err
	}
	if err := m.replayer.Refusal(); err != nil {
		return err
	}
	if err := m.syncTail(ctx); err != nil {
		return err
	}
	m.ready = max(m.ready, version)
	return m.commitFrozen(ctx)
}

// loadLibrary loads a function library unless the node has one of that name.
func (m *importer) loadLibrary(ctx context.Context, code []byte) error {
	argv := [][]byte{[]byte("FUNCTION"), []byte("LOAD"), code}
	cmd, refusal := m.disp.Table().FindJournaled(argv)
	if refusal != "" {
		return refusal
	}
	err := write(ctx, m.replayer.Units, 0, &allSlots, func(*command.Ctx) error {
		if m.HasLibrary(code) { // a replayed FUNCTION LOAD would replace it
			return nil
		}
		return m.replayer.Replay(cmd, argv, resp.AppendCommand(nil, argv...))
	})
	if err != nil {
		return fmt.Errorf("cannot load a function library: %w", err)
	}
	return nil
}

// apply replays commands, several for one slot in each lock hold.
func (m *importer) apply(ctx context.Context, db int, commands []byte) error {
	if len(commands) == 0 {
		return nil
	}
	if err := m.checkRoom(int64(len(commands))); err != nil {
		return err
	}
	if !m.replayer.MakeRoom(nowMs()) {
		return errNoMemory
	}
	m.unsynced, m.tail = m.unsynced+len(commands), true
	next, table := &m.next, m.disp.Table()
	err := next.parse(table, commands, &m.job.slots)
	for err == nil && len(commands) > 0 {
		s := next.slot
		only := oneSlot(s)
		err = write(ctx, m.replayer.Units, db, &only, func(c *command.Ctx) (err error) {
			if !m.Store.Hidden(s) {
				return protocol.ErrReassign
			}
			if m.cluster.Withholds(s) { // CLUSTER RESET would drop the key after the source has deleted it
				return errWithheld
			}
			before := c.Txn.HeldBytes()
			for args := 0; err == nil && len(commands) > 0 && next.slot == s && args < value.PieceWords; {
				next.prefetch(c.Txn)
				if err := m.replayer.Replay(next.cmd, next.argv, next.encoded); err != nil {
					return fmt.Errorf("%s failed in slot %d: %w", next.cmd.Name, s, err)
				}
				if args, commands = args+len(next.argv), commands[len(next.encoded):]; len(commands) > 0 {
					err = next.parse(table, commands, &m.job.slots)
				}
			}
			m.job.received.Add(c.Txn.HeldBytes() - before)
			return err
		})
	}
	if err != nil || m.unsynced < syncBytes {
		return err
	}
	m.unsynced = 0
	return m.commit(ctx)
}
