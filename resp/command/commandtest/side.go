package commandtest

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
)

// backend is the dispatcher of one Side. It records the results of the current call; clients share only the store.
type backend struct {
	bench      *Bench
	dispatcher *dispatch.Dispatcher
	recording  bool             // false while a test measures allocations
	ran        *command.Command // nil if the call was rejected or queued
	effects    []Effect
	events     []Event
}

func newBackend(b *Bench, st *store.Store) *backend {
	be := &backend{bench: b}
	be.dispatcher = dispatch.New(dispatch.Options{
		Table: b.Table, Store: st, ACL: acl.NewList(), Sink: be, Events: be, Observer: be, NowMs: func() int64 { return b.Now },
	})
	return be
}

// Active implements dispatch.Sink.
func (*backend) Active() bool { return true }

// Append implements dispatch.Sink.
func (be *backend) Append(e *journal.Effects) int64 {
	if !be.recording {
		return 0
	}
	first, last := e.Marks[0], e.Marks[len(e.Marks)-1]
	require.Len(be.bench.t, e.Buf, last.End, "effects without a mark")
	atomic := len(e.Marks) > 1 && !e.Apart
	if atomic {
		be.effects = append(be.effects, Effect{first.DB, []string{"MULTI"}})
	}
	in := resp.NewReader(bytes.NewReader(e.Buf), resp.ReadLimits{})
	for _, m := range e.Marks {
		v, err := in.ReadValue()
		require.NoError(be.bench.t, err)
		be.effects = append(be.effects, Effect{m.DB, v.Texts()})
	}
	if atomic {
		be.effects = append(be.effects, Effect{last.DB, []string{"EXEC"}})
	}
	return 0
}

// Wants implements dispatch.Broadcaster.
func (be *backend) Wants() command.EventClass {
	if !be.recording {
		return 0
	}
	return (command.EventOverwritten - 1) | command.EventArray // without the classes that Redis 8 adds to the commands of Redis 7
}

// Keyspace implements dispatch.Broadcaster.
func (be *backend) Keyspace(_ any, class command.EventClass, event string, db int, key []byte) {
	be.events = append(be.events, Event{class, event, db, string(key)})
}

// Called implements dispatch.Observer.
func (be *backend) Called(_ int, c *command.Ctx, _ int64) { be.ran = c.Cmd }

func (*backend) Ran(int, *command.Command, int64, int64)    {}
func (*backend) Failed(int, *command.Command, resp.Error)   {}
func (*backend) Rejected(int, *command.Command, resp.Error) {}
func (*backend) Congested() func(func())                    { return nil }
func (*backend) Fields(any, string, int, []byte, [][]byte)  {}
func (*backend) Worked(string, int64)                       {}

// Side is a client of one of a bench's two stores.
type Side struct {
	backend *backend
	client  *dispatch.Local
}

func newSide(be *backend, id int64, flags session.Flags, proto int) *Side {
	client := be.dispatcher.NewLocal(id, flags)
	client.Session().SetProto(proto)
	return &Side{backend: be, client: client}
}

// Run runs argv, a call of cmd, without recording its results. It is for measurements.
func (s *Side) Run(cmd *command.Command, argv [][]byte, now int64) {
	if reply := s.do(argv, now, false); s.backend.ran != cmd {
		s.backend.bench.t.Fatalf("%q did not run %s: %s", argv, cmd.FullName(), reply)
	}
}

func (s *Side) do(argv [][]byte, now int64, record bool) []byte {
	be := s.backend
	be.recording, be.effects, be.events, be.ran = record, nil, nil, nil
	return s.client.Do(argv, now)
}

// instrument returns a copy of entries whose handlers run through runChecked.
func (b *Bench) instrument(entries []command.Command) []command.Command {
	entries = slices.Clone(entries)
	for i := range entries {
		e := &entries[i]
		e.Sub = b.instrument(e.Sub)
		if run := e.Run; run != nil {
			e.Run = func(c *command.Ctx) { b.runChecked(c, run) }
		}
	}
	return entries
}

var fingerprintSeed = maphash.MakeSeed()

// fingerprint hashes arguments without allocating. It changes if an argument is replaced or its bytes are overwritten.
func fingerprint(argv [][]byte) (sum uint64) {
	for _, arg := range argv {
		sum = sum*31 + maphash.Bytes(fingerprintSeed, arg)
	}
	return sum
}

// runChecked runs a handler and checks that it leaves its arguments as the dispatcher expects them.
func (b *Bench) runChecked(c *command.Ctx, run func(*command.Ctx)) {
	cmd, argv, dirty := c.Cmd, c.Argv, c.Txn.Dirty()
	original := fingerprint(argv)
	run(c)
	unchanged := fingerprint(argv) == original
	if len(c.Argv) != len(argv) || &c.Argv[0] != &argv[0] {
		b.t.Errorf("%s replaced Ctx.Argv, which MONITOR and SLOWLOG show", cmd.FullName())
	}
	if !unchanged && c.Txn.Dirty() != dirty && !c.Quiet() && cmd.Flags&(command.Write|command.MayReplicate) != 0 {
		b.t.Errorf("%s changed its arguments without PropagateAs; replicas would get the original ones", cmd.FullName())
	}
}
