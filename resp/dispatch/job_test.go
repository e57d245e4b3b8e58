package dispatch_test

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// longJobs controls the command LONG, which runs until it is released.
type longJobs struct {
	released atomic.Bool
	detached atomic.Int64 // and not closed yet
}

type longJob struct {
	all      *longJobs
	detached bool
}

func (j *longJob) Step(*store.Txn, *resp.Writer) int {
	if j.all.released.Load() {
		return command.JobDone
	}
	return command.JobUnlocked
}

func (j *longJob) Detach(*store.Txn) bool {
	j.detached = true
	j.all.detached.Add(1)
	return true
}

func (j *longJob) Close() {
	if j.detached {
		j.all.detached.Add(-1)
	}
}

func (*longJob) Bytes() int64         { return 0 }
func (*longJob) Reply(c *command.Ctx) { c.Out.Simple("DONE") }

func (j *longJob) Prepare(_ [][]byte, canceled func() bool) {
	j.Detach(nil)
	defer j.Close()
	for !j.all.released.Load() && !canceled() {
		time.Sleep(time.Millisecond) // canceled has no channel
	}
}

func longCommand(r *rig) command.Command {
	return command.Command{
		Name: "LONG", Flags: command.ReadOnly, Since: "1", Group: command.Generic, Arity: 2, Args: "mode", Reply: "simple", Doc: command.Doc{Summary: "test", Complexity: "O(1)"},
		Run: func(c *command.Ctx) {
			if j, mode := (&longJob{all: &r.long}), string(c.Argv[1]); mode != "prepare" {
				c.RunJob(j, command.JobOptions{Limit: 1, CancelOnEOF: mode == "optional"})
			} else if c.Prepared() != nil || !c.Prepare(j) {
				j.Reply(c)
			}
		},
	}
}

// newSlowRig returns a rig in which every command and every step uses up a turn.
func newSlowRig(t *testing.T) *rig {
	var now atomic.Int64
	return newRigWithClock(t, nil, nil, func() int64 { return now.Add(2e6) })
}

func (r *rig) awaitJobs(clients, detached int64) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return r.d.Stats.Jobs.Load() == clients && r.long.detached.Load() == detached }, time.Minute, time.Millisecond)
}

func (r *rig) eachConn(f func(*server.Conn)) {
	r.d.Each(func(_ *session.Session, c *server.Conn) bool {
		f(c)
		return true
	})
}

func TestTurnEndsByTime(t *testing.T) {
	r := newSlowRig(t)
	r.dial().send(strings.Repeat("WELL\r\n", 100)).want(strings.Fields(strings.Repeat("+YES ", 100))...)
	r.awaitTicks(1)
	require.LessOrEqual(t, r.srv.Stats.MostCommands.Load(), int64(2))
}

func TestPreemptedPipelineOutlivesItsClient(t *testing.T) {
	r := newSlowRig(t)
	require.NoError(t, r.dial().send("STALL", strings.Repeat("WELL\r\n", 50), "RPUSH end 1").Close())
	<-r.stall <- func() {}
	r.dial().send("BLPOP end 0").want("*2", "$3", "end", "$1", "1")
}

func TestJobs(t *testing.T) {
	for _, call := range []string{"LONG steps", "LONG prepare"} {
		t.Run(call+" delays only its callers", func(t *testing.T) {
			r := newSlowRig(t)
			var callers []*dialed
			for range 6 {
				callers = append(callers, r.dial().send("REPLY skip", call, call, "WELL"))
			}
			require.NoError(t, callers[0].Conn.(*net.TCPConn).CloseWrite())
			r.awaitJobs(6, 2)
			r.dial().send("SET a b").want("+OK")
			r.long.released.Store(true)
			for _, c := range callers {
				c.want("+DONE", "+YES")
			}
			r.awaitJobs(0, 0)
		})
		t.Run(call+" ends with its connection", func(t *testing.T) {
			r := newSlowRig(t)
			for range 4 {
				r.dial().send(call)
			}
			r.awaitJobs(4, 2)
			r.eachConn(func(c *server.Conn) { c.CloseAsync(server.ErrClosedByServer) })
			r.awaitJobs(0, 0)
			r.dial().send(call)
			r.awaitJobs(1, 1)
		})
	}
}

func TestJobIsCanceledOnEOF(t *testing.T) {
	r := newSlowRig(t)
	c := r.dial().send("LONG optional")
	r.awaitJobs(1, 1)
	require.NoError(t, c.Close())
	r.awaitJobs(0, 0)
}

func TestResetCancelsReadsButNotTheRestOfThePipeline(t *testing.T) {
	r := newSlowRig(t)
	var callers []*dialed
	for range 4 {
		callers = append(callers, r.dial().send("LONG steps", "LONG steps", "RPUSH end 1"))
	}
	r.awaitJobs(4, 2)
	for _, c := range callers {
		require.NoError(t, c.Conn.(*net.TCPConn).SetLinger(0))
		require.NoError(t, c.Close())
	}
	for range callers {
		r.dial().send("BLPOP end 0").want("*2", "$3", "end", "$1", "1")
	}
	r.awaitJobs(0, 0)
}

func TestPushFollowsTheReplyOfAJob(t *testing.T) {
	r := newSlowRig(t)
	c := r.dial().send("LONG steps")
	r.awaitJobs(1, 1)
	r.eachConn(func(c *server.Conn) { c.Push([]byte("+INVALIDATE\r\n")) })
	r.awaitTicks(1)
	r.long.released.Store(true)
	c.want("+DONE", "+INVALIDATE")
}

func TestDoubtFailsTheReplyOfAJob(t *testing.T) {
	r := newSlowRig(t)
	c := r.dial().send("LONG steps", "WELL")
	r.awaitJobs(1, 1)
	r.eachConn(func(c *server.Conn) { c.Do(func() { c.HoldUntil(1, false) }) })
	r.srv.Doubt(nil)
	r.long.released.Store(true)
	c.want(inDoubt, "+YES")
}

func TestKeysInSteps(t *testing.T) {
	r := newSlowRig(t)
	set := []string{"MSET"}
	for i := range 3000 {
		set = append(set, strconv.Itoa(i), "v")
	}
	c := r.dial()
	c.send(strings.Join(set, " ")).want("+OK")
	before := r.srv.Stats.Rounds.Load()
	c.send("KEYS 2999").want("*1", "$4", "2999")
	require.Greater(t, r.srv.Stats.Rounds.Load(), before+100)
	c.send("MULTI", "KEYS 7", "DEL 7", "EXEC").want("+OK", "+QUEUED", "+QUEUED", "*2", "*1", "$1", "7", ":1")
}

func TestPipelinedLargeRestores(t *testing.T) {
	r := newSlowRig(t)
	restore := func(key string) [][]byte {
		v := rdb.Value{Type: value.String, Encoding: value.Raw, Payload: []byte(strings.Repeat(key, 200<<10))}
		return [][]byte{[]byte("RESTORE"), []byte(key), []byte("0"), rdb.AppendPayload(nil, &v, rdb.WriterOptions{})}
	}
	var requests []byte
	for _, key := range []string{"a", "b", "a"} {
		requests = fmt.Appendf(resp.AppendCommand(requests, restore(key)...), "GETRANGE %s 0 1\r\n", key)
	}
	c := r.dial().send(string(requests))
	c.want("+OK", "$2", "aa", "+OK", "$2", "bb", "-"+string(resp.ErrBusyKey), "$2", "aa")
	require.Equal(t, 2, strings.Count(r.tape.take(), "RESTORE"))

	applied := 0
	require.NoError(t, r.d.NewApplier(session.Primary).ApplyWith(restore("c"), func() { applied++ }))
	require.Equal(t, 1, applied)
	c.send("GETRANGE c 0 1").want("$2", "cc")
}

func TestReplayerRestoresLargeValues(t *testing.T) {
	r := newSlowRig(t)
	replayer, c := r.d.NewReplayer(), r.dial()
	for _, key := range []string{"a", "b"} {
		v := rdb.Value{Type: value.String, Encoding: value.Raw, Payload: []byte(strings.Repeat(key, 200<<10))}
		argv := [][]byte{[]byte("RESTORE"), []byte(key), []byte("0"), rdb.AppendPayload(nil, &v, rdb.WriterOptions{})}
		cmd, _ := r.d.Table().FindJournaled(argv)
		var slots slot.Set
		slots.Add(slot.OfString(key))
		var err error
		require.True(t, replayer.Run(1, 0, &slots, func(*command.Ctx) { err = replayer.Replay(cmd, argv, resp.AppendCommand(nil, argv...)) }))
		require.NoError(t, err)
		c.send("GETRANGE "+key+" 0 1").want("$2", key+key)
	}
}
