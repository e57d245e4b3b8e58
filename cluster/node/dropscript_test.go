package node

import (
	"context"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// halfScript never ends. Its writes must not outlive the node: a new key, and the expiry of one that existed.
const halfScript = "redis.call('SET', KEYS[1], 'half') redis.call('PEXPIRE', KEYS[2], 1) " + endless

const droppedReply = "-ERR Script killed by SHUTDOWN NOSAVE."

var evalHalf = []string{"EVAL", halfScript, "2", "{k}new", "{k}old"}

func awaitBusy(t *testing.T, c *client) {
	t.Helper()
	eventually(t, func() bool { return c.do("PING") == busyScript }, "the script is slow")
}

func requireExit(t *testing.T, s *testNode) {
	t.Helper()
	eventually(t, func() bool { return len(s.Over()) > 0 }, "the node exits")
	require.Zero(t, <-s.Over())
}

func TestDroppedScriptReachesNoFile(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		args   []string
		signal bool
	}{
		"a signal waits to save":            {[]string{"--save", "3600 1", "--appendonly", "no"}, true},
		"a signal waits to end the AOF":     {[]string{"--save", "", "--appendonly", "yes"}, true},
		"a save point waits for the script": {[]string{"--save", "1 1", "--appendonly", "no"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			p := launch(t, dir, append(test.args, "--busy-reply-threshold", "5")...)
			runner, operator := p.dial(), p.dial()
			runner.do("SET", "{k}old", "whole")
			require.Equal(t, "OK", runner.do("SAVE"))
			runner.do("SET", "unsaved", "1")
			runner.send(evalHalf...)
			awaitBusy(t, operator)
			if test.signal {
				p.Signal(syscall.SIGTERM)
				p.AwaitOutput("Received SIGTERM")
			} else {
				proc.Poll(10*overlapTime, func() bool { return strings.Contains(p.Out.String(), "Saving...") }) // unless it came first
			}
			operator.send("SHUTDOWN", "NOSAVE")
			require.Zero(t, p.ExitCode())
			require.Equal(t, "[(nil) whole]", launch(t, dir, test.args...).dial().do("MGET", "{k}new", "{k}old"))
		})
	}
}

// The shutdown waits for a lagging replica, so the node runs on after it has dropped the script.
func TestDroppedScriptReachesNoClientOrReplica(t *testing.T) {
	t.Parallel()
	for _, loops := range []string{"1", "4"} {
		t.Run(loops, func(t *testing.T) {
			t.Parallel()
			s := primary(t, 1, "event-loops", loops, "busy-reply-threshold", "5", "shutdown-timeout", "1000")
			runner, operator, reader, blocked, subscriber, replica := s.dial(), s.dial(), s.dial(), s.dial(), s.dial(), serve(t).dial()
			follow(t, replica, s.port)
			linked(t, replica)
			lagging := laggard(t, s.dial)
			runner.do("SET", "{k}old", "whole")
			subscriber.do("SUBSCRIBE", "done")
			blocked.send("BLPOP", "{k}queue", "0")
			eventually(t, func() bool { return reader.info("blocked_clients") == "1" }, "the client is blocked")

			for _, words := range [][]string{{"MULTI"}, {"RPUSH", "{k}queue", "job"}, evalHalf, {"SET", "{k}after", "1"}, {"PUBLISH", "done", "1"}} {
				runner.do(words...)
			}
			runner.send("EXEC")
			awaitBusy(t, operator)
			operator.send("SHUTDOWN", "NOSAVE")

			require.Equal(t, droppedReply, runner.read())
			require.Equal(t, busyScript, blocked.read())
			require.Equal(t, busyScript, reader.do("GET", "{k}new"))
			for _, request := range []string{"KEYS *", "FUNCTION DUMP", "PUBLISH done 1"} {
				require.Equal(t, busyScript, reader.do(strings.Fields(request)...), request)
			}
			require.Equal(t, "RESET", subscriber.do("RESET"), "no message comes first")
			require.Contains(t, reader.do("SCRIPT", "KILL"), "-UNKILLABLE")
			require.Equal(t, "-ERR No shutdown in progress.", reader.do("SHUTDOWN", "ABORT"))
			require.Equal(t, "RESET", runner.do("RESET"))
			require.NoError(t, lagging.Close())
			requireExit(t, s)
			require.Equal(t, "[(nil) whole (nil)]", replica.do("MGET", "{k}new", "{k}old", "{k}after"))
			require.Equal(t, "0", replica.do("EXISTS", "{k}queue"))
		})
	}
}

// In both cases the node runs on without the write pause of a shutdown.
func TestDroppedScriptExpiresNoKey(t *testing.T) {
	t.Parallel()
	for name, drop := range map[string]func(*testing.T, *testNode, *client){
		"after a failed shutdown": func(t *testing.T, _ *testNode, operator *client) {
			require.Equal(t, "-ERR Errors trying to SHUTDOWN. Check logs.", operator.do("SHUTDOWN", "NOSAVE"))
		},
		"while an embedded node closes": func(_ *testing.T, s *testNode, _ *client) { s.interrupt() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := primary(t, 1, "busy-reply-threshold", "5", "shutdown-timeout", "0")
			runner, operator, replica := s.dial(), s.dial(), serve(t).dial()
			follow(t, replica, s.port)
			linked(t, replica)
			runner.do("SET", "{k}old", "whole")
			require.Equal(t, "OK", runner.do("CONFIG", "SET", "rdb-key-save-delay", "60000000", "appendonly", "yes"))
			eventually(t, func() bool { return replica.do("GET", "{k}old") == "whole" }, "the replica has the key")
			runner.send(evalHalf...)
			awaitBusy(t, operator)

			drop(t, s, operator)
			require.Contains(t, runner.read(), "-ERR Script killed")
			proc.Throughout(overlapTime, func() {
				require.Equal(t, busyScript, operator.do("GET", "{k}new"))
				require.Equal(t, "whole", replica.do("GET", "{k}old"))
			})
			operator.send("SHUTDOWN", "NOSAVE", "FORCE")
			requireExit(t, s)
		})
	}
}

func TestPrimaryHandsOverWithoutItsDroppedScript(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"NOSAVE", "NOSAVE SAFE"} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			all := form(t, 1, "busy-reply-threshold", "5")
			runner, operator, replica := all[0].dial(), all[0].dial(), all[1].dial()
			eventually(t, func() bool { return runner.do("SET", "{k}old", "whole") == "OK" }, "the shard serves")
			eventually(t, func() bool { return strings.Contains(replica.do("CLUSTER", "INFO"), "in_sync_member:1") }, "the replica is in sync")
			runner.send(evalHalf...)
			awaitBusy(t, operator)
			operator.send(strings.Fields("SHUTDOWN " + options)...)
			requireExit(t, all[0])
			require.NotContains(t, all[0].out.String(), "No replica has taken over")
			eventually(t, func() bool { return replica.do("SET", "k", "v") == "OK" }, "the replica serves")
			require.Equal(t, "[(nil) whole]", replica.do("MGET", "{k}new", "{k}old"))
		})
	}
}

func TestNodeWithADroppedScriptIsNotElectedAgain(t *testing.T) {
	t.Parallel()
	all := form(t, 1, "busy-reply-threshold", "5")
	runner, operator, successor := all[0].dial(), all[0].dial(), all[1].dial()
	eventually(t, func() bool { return runner.do("SET", "{k}old", "whole") == "OK" }, "the shard serves")
	eventually(t, func() bool { return strings.Contains(successor.do("CLUSTER", "INFO"), "in_sync_member:1") }, "the replica is in sync")
	require.Equal(t, "OK", runner.do("CONFIG", "SET", "rdb-key-save-delay", "60000000", "appendonly", "yes")) // makes the shutdown fail
	runner.send(evalHalf...)
	awaitBusy(t, operator)
	require.Contains(t, operator.do("SHUTDOWN", "NOSAVE"), "Errors trying to SHUTDOWN")
	eventually(t, func() bool { return successor.do("SET", "k", "v") == "OK" }, "the successor serves")
	eventually(t, func() bool { return operator.info("master_link_status") == "up" }, "the node follows its successor")

	for _, request := range []string{"CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE", "CLUSTER FAILOVER TAKEOVER"} {
		require.Equal(t, busyScript, operator.do(strings.Fields(request)...), request)
	}
	require.Equal(t, "OK", successor.do("CONFIG", "SET", "shutdown-timeout", "1")) // this shutdown waits in vain
	require.Contains(t, successor.do("SHUTDOWN", "NOSAVE", "SAFE"), "Errors trying to SHUTDOWN", "no replica can take over")
	require.Equal(t, "master", successor.info("role"))
	operator.send("SHUTDOWN", "NOSAVE", "FORCE")
	requireExit(t, all[0])
}

func TestReplicaCatchesUpAfterADroppedScript(t *testing.T) {
	t.Parallel()
	s, r := primary(t, 1, "busy-reply-threshold", "5", "shutdown-timeout", "1000"), serve(t)
	runner, operator, replica := s.dial(), s.dial(), r.dial()
	follow(t, replica, s.port)
	linked(t, replica)
	laggard(t, s.dial) // keeps the shutdown waiting
	reconnect := r.repl.Freeze()
	runner.do("SET", "{k}old", "whole")
	runner.send(evalHalf...)
	awaitBusy(t, operator)
	operator.send("SHUTDOWN", "NOSAVE")
	require.Equal(t, droppedReply, runner.read())
	reconnect()
	eventually(t, func() bool { return replica.do("MGET", "{k}new", "{k}old") == "[(nil) whole]" }, "the replica has the last write")
}

func TestDroppedScriptTakesItsTransactionAlong(t *testing.T) {
	t.Parallel()
	s := primary(t, 1, "busy-reply-threshold", "5")
	runner, operator, replica := s.dial(), s.dial(), serve(t).dial()
	follow(t, replica, s.port)
	linked(t, replica)
	runner.do("MULTI")
	runner.do("INCR", "debit")
	runner.do("EVAL", endless+" redis.call('INCR', KEYS[1])", "1", "credit")
	runner.send("EXEC")
	awaitBusy(t, operator)
	operator.send("SHUTDOWN", "NOSAVE")
	require.Equal(t, droppedReply, runner.read())
	requireExit(t, s)
	require.Equal(t, "(nil)", replica.do("GET", "debit"))
}

// heldScript writes, and then runs until the subscriber of "hold" has left.
const heldScript = `redis.call('SET', KEYS[1], 'half')
	while redis.call('PUBSUB', 'NUMSUB', 'hold')[2] > 0 do for i = 1, 1e4 do end end
	return redis.call('SET', KEYS[1], 'whole')`

// startHeldScript returns the client of heldScript, an operator on another event loop, and a function that lets the script finish.
func startHeldScript(t *testing.T, s *testNode) (runner, operator *client, release func()) {
	t.Helper()
	t.Cleanup(s.disp.EndScripts)
	subscriber := s.dial()
	subscriber.do("SUBSCRIBE", "hold")
	runner = s.dial()
	eventually(t, func() bool { return runner.do("SET", "k", "v") == "OK" }, "the node serves")
	operator = s.dial()
	operator.do("PING")
	runner.send("EVAL", heldScript, "1", "k")
	eventually(t, s.disp.ScriptAlive, "the script runs")
	return runner, operator, func() { require.Equal(t, "RESET", subscriber.do("RESET")) }
}

func TestShutdownDropsAScriptThatBecomesSlowLater(t *testing.T) {
	t.Parallel()
	s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
	runner, operator, _ := startHeldScript(t, s)
	operator.send("SHUTDOWN", "NOSAVE")
	s.awaitLog(requestedByUser)
	s.disp.SetScriptLimit(1)
	require.Equal(t, droppedReply, runner.read())
	requireExit(t, s)
}

func TestDroppedScriptReachesNoScriptThatWaitsForItsKey(t *testing.T) {
	t.Parallel()
	s := form(t, 1, "event-loops", "4", "busy-reply-threshold", "0")[0]
	other := s.dial() // before the script starts, because it may hold the loop that accepts connections
	other.do("PING")
	runner, operator, _ := startHeldScript(t, s)
	other.send("EVAL", "redis.call('SET', KEYS[1], 1) redis.log(redis.LOG_WARNING, 'the other script') return redis.call('GET', 'k')", "1", "own")
	s.awaitLog("the other script")
	operator.send("SHUTDOWN", "NOSAVE")
	s.disp.SetScriptLimit(1)
	require.Contains(t, runner.read(), "-ERR Script killed")
	require.Contains(t, other.read(), "-ERR")
	requireExit(t, s)
}

// unableToLeave fails a shutdown. When the node withdraws its departure, it sends on staying and waits until that is closed.
type unableToLeave struct {
	mode
	staying chan struct{}
}

func (unableToLeave) Leave(context.Context, admin.ShutdownOptions) error {
	return shard.ErrUnsafeShutdown
}

func (m unableToLeave) Submit(a core.Admin) error {
	if a.Kind == core.AdminStay {
		m.staying <- struct{}{}
		<-m.staying
	}
	return m.mode.Submit(a)
}

func TestScriptFinishesBesideOtherShutdowns(t *testing.T) {
	t.Parallel()
	finish := func(t *testing.T, s *testNode, runner *client, release func()) {
		t.Helper()
		s.disp.SetScriptLimit(1)
		awaitBusy(t, s.dial())
		proc.Throughout(overlapTime, func() { require.NotContains(t, s.out.String(), "has stopped a script") })
		release()
		require.Equal(t, "OK", runner.read())
	}
	t.Run("an aborted one", func(t *testing.T) {
		t.Parallel()
		s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
		runner, operator, release := startHeldScript(t, s)
		operator.send("SHUTDOWN", "NOSAVE")
		s.awaitLog(requestedByUser)
		require.True(t, shutdown{s.node}.Abort())
		finish(t, s, runner, release)
		require.Contains(t, operator.read(), "Errors trying to SHUTDOWN")
		require.Equal(t, "whole", operator.do("GET", "k"))
	})
	t.Run("a failed one", func(t *testing.T) {
		t.Parallel()
		s := build(t, t.TempDir(), proc.FreePort(t), "cluster-enabled", "yes", "event-loops", "4", "busy-reply-threshold", "0")
		staying := make(chan struct{})
		s.mode = unableToLeave{mode: s.mode, staying: staying}
		require.NoError(t, s.Start())
		require.Equal(t, "OK", s.dial().do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
		runner, operator, release := startHeldScript(t, s)
		operator.send("SHUTDOWN", "NOSAVE")
		<-staying
		defer close(staying)
		finish(t, s, runner, release)
	})
	t.Run("a signal", func(t *testing.T) {
		t.Parallel()
		s := serve(t, "event-loops", "4", "busy-reply-threshold", "0", "shutdown-on-sigterm", "nosave")
		runner, _, release := startHeldScript(t, s)
		signals := make(chan os.Signal, 1)
		signals <- syscall.SIGTERM
		close(signals)
		s.obey(signals)
		finish(t, s, runner, release)
		requireExit(t, s)
	})
	t.Run("one that saves", func(t *testing.T) {
		t.Parallel()
		s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
		runner, operator, release := startHeldScript(t, s)
		operator.send("SHUTDOWN", "SAVE")
		s.awaitLog(requestedByUser)
		finish(t, s, runner, release)
		requireExit(t, s)
	})
	t.Run("an unsafe one", func(t *testing.T) {
		t.Parallel()
		s := serve(t, "cluster-enabled", "yes", "event-loops", "4", "busy-reply-threshold", "0")
		require.Equal(t, "OK", s.dial().do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
		runner, operator, release := startHeldScript(t, s)
		s.disp.SetScriptLimit(1)
		awaitBusy(t, operator)
		require.Contains(t, operator.do("SHUTDOWN", "NOSAVE", "SAFE"), "Errors trying to SHUTDOWN")
		finish(t, s, runner, release)
	})
}

func TestShutdownAfterAnAbortedOneSucceeds(t *testing.T) {
	t.Parallel()
	s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
	_, operator, _ := startHeldScript(t, s)
	operator.send("SHUTDOWN", "NOSAVE")
	s.awaitLog(requestedByUser)
	require.True(t, shutdown{s.node}.Abort()) // the attempt still waits for the script
	s.disp.SetScriptLimit(1)
	second := s.dial()
	awaitBusy(t, second)
	second.send("SHUTDOWN", "NOSAVE")
	requireExit(t, s)
}

func TestNodeServesAgainIfTheDroppedScriptHasNotWritten(t *testing.T) {
	t.Parallel()
	s := primary(t, 1, "busy-reply-threshold", "5", "shutdown-timeout", "1000")
	runner, operator := s.dial(), s.dial()
	laggard(t, s.dial)
	runner.do("SET", "k", "v")
	runner.send("EVAL", endless, "1", "k")
	awaitBusy(t, operator)
	operator.send("SHUTDOWN", "NOSAVE")
	require.Contains(t, runner.read(), "Script killed by SHUTDOWN NOSAVE")
	require.Equal(t, "OK", runner.do("SHUTDOWN", "ABORT"))
	require.Equal(t, "OK", runner.do("SET", "k", "w"))
	require.Equal(t, "OK", runner.do("SAVE"))
}
