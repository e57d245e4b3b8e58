package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// pullAttempts bounds the attempts of CLUSTER MIGRATION IMPORT. With the growing delay they take about three minutes.
const pullAttempts = 40

var (
	errFewDatabases = errors.New("cluster-databases is too low on the target")
	errFrameTimeout = errors.New("timed out waiting for a replica, an fsync, a pause or the slot map")
	errWithheld     = errors.New("the target is running a cluster command that needs the slots to be empty")
)

// importer is the target's end of one attempt. The job's goroutine owns it.
type importer struct {
	*Engine
	job        *job
	attempt    context.Context // ends with the connection
	endAttempt context.CancelFunc
	replayer   *dispatch.Replayer
	link       *link
	frame      protocol.Frame // the last one received
	deadline   time.Time      // for handling it
	generation uint64         // of the store when the import began
	noEvict    bool           // the job fails rather than evict before the handoff
	reserve    int64          // the evictable bytes that the import must leave to the node
	cacheRoom  int64          // the bytes that it may bring in any case, if admit has measured the cache databases
	mark       []byte         // see protocol.Input
	next       call
	storing    *task // the last request to store the copy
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
		if !sleep.For(j.ctx, time.Duration(attempt)*retryInterval) {
			return context.Cause(j.ctx)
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
	m := &importer{Engine: e, job: j, attempt: attempt, endAttempt: end, link: l, replayer: e.disp.NewReplayer()}
	defer e.settle(j)
	defer j.reserved.Store(0)
	defer j.received.Store(0)
	completed := e.prepareReceipt(j)
	machine := protocol.NewTarget(protocol.Job{Slots: &j.slots, Peer: j.peer, Files: e.Files})
	a := machine.Next(m.input(nil))
	for a.Op != protocol.Finish {
		a = machine.Next(m.input(m.perform(a)))
	}
	if a.Err == nil {
		completed()
	}
	return a.Err
}

func (m *importer) input(err error) protocol.Input {
	in := protocol.Input{Err: err, View: m.cluster.View(), Frame: m.frame, Mark: m.mark, Flushed: m.Store.Generation() != m.generation}
	if m.storing != nil {
		in.Stored, in.StoreErr = m.storing.within(0)
	}
	return in
}

func (m *importer) perform(a protocol.Action) (err error) {
	ctx, cancel := context.WithDeadlineCause(m.job.ctx, m.deadline, errFrameTimeout)
	defer cancel()
	switch a.Op {
	case protocol.Receive:
		err = m.receiveFrame()
	case protocol.Reply:
		if m.frame.Kind == protocol.FrameBegin && m.Store.Compresses() {
			a.Frame.Payload = []byte(ackCompresses)
		}
		err = m.link.send(a.Frame)
	case protocol.AwaitMap:
		err = m.awaitMap(ctx, a.Version)
	case protocol.AwaitServing:
		_ = m.ask(core.Admin{Kind: core.AdminPrepareImport}) // the election of a new shard can outlast the reply
		err = await(ctx, func() bool { v := m.cluster.View(); return v.Serving && v.State == topology.StateOK })
	case protocol.CheckWritable:
		err = m.replayer.Refusal()
	case protocol.MarkIncoming:
		if err = m.markIncoming(ctx); err == nil { // a snapshot must not pair the copy with the position of an earlier one
			err = m.adoptPositions(ctx, nil)
		}
	case protocol.Apply:
		err = m.applyFrame(ctx, a.Frame)
	case protocol.RecordHandoff:
		m.mark, err = m.recordHandoff(ctx, m.job, m.generation, a.Frame.Payload)
	case protocol.StartStore:
		m.startStore(a.Local, a.Replicas)
	case protocol.SyncTail:
		_, err = m.spawn(func() error { return m.Files.Store(ctx) }).within(tailTimeout)
	case protocol.HangUp:
		m.endAttempt()
		m.hangUp(m.link, a.Err)
	case protocol.AwaitDecision:
		timeout, cancel := context.WithTimeout(m.lifetime, retryInterval)
		defer cancel()
		err = m.awaitMap(timeout, a.Version)
	default:
		err = m.performCommon(ctx, m.job, a)
	}
	return err
}

func (m *importer) receiveFrame() (err error) {
	if m.frame, err = m.link.receive(); err != nil {
		return err
	}
	m.job.ackedAt.Store(time.Now().Unix())
	m.deadline = time.Now().Add(peerTimeout)
	switch m.frame.Kind {
	case protocol.FrameSync:
		m.enter(m.job, catchingUp)
	case protocol.FrameReady:
		m.enter(m.job, handingOff)
	}
	return nil
}

func (m *importer) applyFrame(ctx context.Context, f protocol.Frame) error {
	switch {
	case f.Kind == protocol.FrameSize:
		return m.admit(f.Number, string(f.Payload))
	case f.Kind == protocol.FramePositions:
		return m.adoptPositions(ctx, f.Payload)
	case f.Kind == protocol.FrameLibrary:
		return m.loadLibrary(ctx, f.Payload)
	case f.Number >= uint64(m.Store.Databases()), f.Number > 0 && m.SoleDatabase != nil && m.SoleDatabase():
		return fmt.Errorf("%w: the slots have keys in database %d", errFewDatabases, f.Number)
	}
	return m.apply(ctx, int(f.Number), f.Payload)
}

func (m *importer) awaitMap(ctx context.Context, version uint64) error {
	return await(ctx, func() bool { return m.cluster.View().SlotVer >= version })
}

func (m *importer) markIncoming(ctx context.Context) error {
	j := m.job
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
	m.disp.AwaitBacklog(ctx.Done())
	if err := m.checkRoom(int64(len(commands))); err != nil {
		return err
	}
	if !m.replayer.MakeRoom(nowMs()) {
		return errNoMemory
	}
	next, table := &m.next, m.disp.Table()
	next.groups = m.Store.Groups()
	err := next.parse(table, commands, &m.job.slots)
	for err == nil && len(commands) > 0 {
		s := next.slot
		only := oneSlot(s)
		err = write(ctx, m.replayer.Units, db, &only, func(c *command.Ctx) (err error) {
			if !m.Store.Hidden(s) || next.groups != m.Store.Groups() {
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
				args, commands = args+len(next.argv), commands[len(next.encoded):]
				if len(commands) > 0 {
					err = next.parse(table, commands, &m.job.slots)
				}
			}
			grown := c.Txn.HeldBytes() - before
			m.job.received.Add(grown)
			m.job.reserved.Add(-grown)
			return err
		})
	}
	return err
}
