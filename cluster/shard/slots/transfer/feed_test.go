package transfer

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

type feedSink struct{ *feed }

func (s *feedSink) Active() bool { return s.feed != nil }

func (s *feedSink) Append(e *journal.Effects) int64 {
	s.observe(e)
	return 0
}

func testTable(t testing.TB) *command.Table {
	table, err := command.New(nil, str.Commands(str.Options{MaxBulk: func() int64 { return resp.DefaultMaxBulk }}), generic.Commands(generic.Options{}),
		timeseries.Commands(timeseries.Options{}))
	require.NoError(t, err)
	return table
}

func testNode(t *testing.T, seed uint64, sink dispatch.Sink) (*store.Store, func(db int, argv [][]byte) string) {
	s, err := store.New(store.Options{Databases: 3, HashSeed: [2]uint64{seed*0x9e3779b97f4a7c15 + 1, 0xc2b2ae3d27d4eb4f}})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	client := dispatch.New(dispatch.Options{Table: testTable(t), Store: s, ACL: acl.NewList(), Sink: sink}).NewLocal(1, 0)
	return s, func(db int, argv [][]byte) string {
		client.Session().Select(db)
		return string(client.Do(argv, nowMs()))
	}
}

func contents(s *store.Store, slots *slot.Set) map[string]string {
	all := map[string]string{}
	var t store.Txn
	t.BeginAll(s, 0)
	defer t.End()
	for db := range s.Databases() {
		t.SelectDB(db)
		for sl := range slots.All {
			t.EachInSlot(sl, func(e store.Entry) bool {
				all[fmt.Sprint(db, string(e.Key()))] = fmt.Sprint(e.ExpireAt(), string(e.Bytes(nil)))
				return true
			})
		}
	}
	return all
}

// Whatever clients do between two steps of the cursor, replaying the feed gives an exact copy of the moving slots.
func TestFeedBuildsExactCopy(t *testing.T) {
	forms := []string{"SET $a 1", "SET $a x", "APPEND $a y", "INCR $a", "DEL $a $b", "RENAME $a $b", "MSET $a 2 $b 3", "MSETNX $a 4 $b 5",
		"COPY $a $b DB 1 REPLACE", "MOVE $a 2", "PEXPIREAT $a 4102444800000", "SETRANGE $a 900 z"}
	for seed := range uint64(6) {
		r, sink := rand.New(rand.NewPCG(seed, 0)), new(feedSink)
		source, run := testNode(t, seed, sink)
		target, replay := testNode(t, seed+100, nil)
		change := func(n int) {
			for range n {
				tag, form := r.IntN(3), forms[r.IntN(len(forms))]
				if r.IntN(500) == 0 {
					form = "SETRANGE $a 150000 large"
				}
				for _, name := range []string{"$a", "$b"} {
					form = strings.Replace(form, name, fmt.Sprintf("{%d}%d", tag, r.IntN(600)), 1)
				}
				run(r.IntN(2), bytes.Fields([]byte(form)))
			}
		}
		change(4000)
		sink.feed = newFeed(source, testTable(t), func(bool) {})
		moving := oneSlot(slot.OfString("0"))
		moving.Add(slot.OfString("1"))
		for s := range moving.All {
			for done := false; !done; change(r.IntN(16 << seed)) {
				_, done = sink.step(s)
			}
		}
		for _, c := range sink.take() {
			e := value.CommandEncoder{Emit: func(argv [][]byte, _ int) error {
				c.commands = resp.AppendCommand(c.commands, argv...)
				return nil
			}}
			if c.large != nil {
				require.NoError(t, c.large.encode(&e))
			}
			for next := new(call); len(c.commands) > 0; c.commands = c.commands[len(next.encoded):] {
				require.NoError(t, next.parse(sink.table, c.commands, &moving))
				require.NotEqual(t, "-", replay(c.db, next.argv)[:1], "seed %d: %.80q", seed, next.encoded)
			}
		}
		want, got := contents(source, &moving), contents(target, &allSlots)
		require.Equal(t, len(want), len(got), "seed %d", seed)
		for key := range want {
			require.True(t, want[key] == got[key], "seed %d: %s", seed, key)
		}
	}
}

// Clients that write whenever they may keep making progress, and the backlog still shrinks to the handoff's bound.
func TestBackpressureConverges(t *testing.T) {
	q := queue{limit: copyBacklog, floor: copyBacklog, throttle: func(bool) {}}
	write := make([]byte, 1000)
	flood := func() (writes int) {
		for ; !q.throttled; writes++ {
			q.addChange(0, write)
		}
		return writes
	}
	flood()
	q.converge()
	for range 8 {
		for _, c := range q.take() {
			full := c.changes >= frameBytes
			q.done(&c)
			require.True(t, flood() > 0 || !full)
		}
	}
	require.LessOrEqual(t, q.pending(), handoffBacklog+len(write))
	q.close()
	require.False(t, q.throttled)
}

func FuzzFrames(f *testing.F) {
	table, moving := testTable(f), oneSlot(slot.OfString("a"))
	for _, text := range []string{"SET a 1", "SET b 1", "GET a", "MSET a 1 b 2", "KEYS *", "NOSUCH"} {
		var wire bytes.Buffer
		require.NoError(f, writeFrame(&wire, protocol.Frame{Kind: protocol.FrameCommands, Payload: resp.AppendCommandStrings(nil, strings.Fields(text)...)}))
		f.Add(wire.Bytes())
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		var c call
		if got, err := readFrame(bytes.NewReader(wire), new(bytes.Buffer)); err != nil || c.parse(table, got.Payload, &moving) != nil {
			return
		}
		require.NotZero(t, c.cmd.Flags&command.Write)
		for _, ref := range c.refs {
			require.True(t, moving.Has(slot.Of(c.argv[ref.Index])))
		}
	})
}
