package transfer

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// A destination loses no bucket when the cursor separates it from its source, whether a client writes or a standby replays.
func TestFeedKeepsTheBucketsOfRules(t *testing.T) {
	const pairs = 400
	for _, standby := range []bool{false, true} {
		sink, at := new(feedSink), slot.OfString("0")
		source, run := testNode(t, 1, sink)
		_, replay := testNode(t, 2, nil)
		words := func(format string, args ...any) [][]byte { return bytes.Fields(fmt.Appendf(nil, format, args...)) }
		for i := range pairs {
			run(0, words("TS.CREATE {0}raw%d", i))
			run(0, words("TS.CREATE {0}sums%d", i))
			require.Equal(t, "+OK\r\n", run(0, words("TS.CREATERULE {0}raw%d {0}sums%[1]d AGGREGATION sum 1", i)))
		}
		table := testTable(t)
		replayer := dispatch.New(dispatch.Options{Table: table, Store: source, ACL: acl.NewList(), Sink: sink}).NewReplayer()
		add := func(argv [][]byte) {
			if !standby {
				run(0, argv)
				return
			}
			cmd, _ := table.FindJournaled(argv)
			moving := oneSlot(at)
			replayer.Run(nowMs(), 0, &moving, func(*command.Ctx) {
				require.NoError(t, replayer.Replay(cmd, argv, resp.AppendCommand(nil, argv...)))
			})
		}
		sink.feed = newFeed(source, table, func(bool) {})
		r, time := rand.New(rand.NewPCG(1, 0)), 0
		for done := false; !done; {
			_, done = sink.step(at)
			for range pairs {
				time++
				add(words("TS.ADD {0}raw%d %d 1", r.IntN(pairs), time))
			}
		}
		moving := oneSlot(at)
		for _, c := range sink.take() {
			for next := new(call); len(c.commands) > 0; c.commands = c.commands[len(next.encoded):] {
				require.NoError(t, next.parse(table, c.commands, &moving))
				replay(c.db, next.argv)
			}
		}
		for i := range pairs {
			read := words("TS.RANGE {0}sums%d - + LATEST", i)
			require.Equal(t, run(0, read), replay(0, read), "standby: %v", standby)
		}
	}
}
