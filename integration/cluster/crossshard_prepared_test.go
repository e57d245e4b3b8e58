//go:build integration

package cluster

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// These tests act as the coordinator, so that they can stop between the steps of a transaction. Its home slot is that of the key a.

// stepEncoder writes the argument of CLUSTER TXNSTEP as docs/internals/formats.md specifies it.
type stepEncoder []byte

func (e *stepEncoder) numbers(all ...int) {
	for _, n := range all {
		*e = binary.AppendUvarint(*e, uint64(n))
	}
}

func (e *stepEncoder) text(s string) {
	e.numbers(len(s))
	*e = append(*e, s...)
}

func (e *stepEncoder) calls(commands []string) {
	e.numbers(len(commands))
	for _, command := range commands {
		e.numbers(0, len(strings.Fields(command)))
		for word := range strings.FieldsSeq(command) {
			e.text(word)
		}
	}
}

// stepRequest holds the slot of key, and continues with the step then. others are the keys of the shards with an intent.
func stepRequest(seq, then int, key, user string, others, commands []string) []byte {
	const hold = 1
	var e stepEncoder
	e.numbers(hold, then, 0, seq, 0, 0, int(slot.OfString("a")), len(others))
	for _, other := range others {
		e.numbers(int(slot.OfString(other)))
	}
	e.calls(commands)
	e.numbers(1)
	e.text(user)
	e.numbers(2, 1, int(slot.OfString(key)), 0, 0, 0)
	e.calls(commands)
	e.numbers(0, 0, 0, 0, 0, 0)
	return e
}

func holdRequest(seq int, key string) []byte { return stepRequest(seq, 0, key, "default", nil, nil) }

func prepareRequest(seq int, key, user string, commands ...string) []byte {
	const prepare = 3
	return stepRequest(seq, prepare, key, user, nil, commands)
}

// mustStep repeats a step until the shard answers OK.
func mustStep(n *proc.Node, request []byte) {
	n.Await("accepts the step", func() bool { return strings.HasPrefix(n.Do("CLUSTER", "TXNSTEP", request), "\x01") })
}

// newUndecidedShards returns a cluster whose home cannot report an abort, because no shard owns the home slot. A prepared
// transaction therefore waits until the test calls decide.
func newUndecidedShards(t *testing.T, directives ...string) (c *shards, decide func(seq int, other string)) {
	c = newShards(t, append(directives, "--cluster-require-full-coverage", "no", "--cluster-node-timeout", "3000", "--appendonly", "yes")...)
	home := c.Nodes[2]
	home.MustRetry("CLUSTER", "DELSLOTS", slot.OfString("a"))
	return c, func(seq int, other string) {
		const decide = 4
		mustStep(home, stepRequest(seq, decide, "d", "default", []string{other}, []string{"INCR d"}))
	}
}

// The intent reaches a new replica in a full sync, and survives a handover, a rewrite of the AOF and a crash. Its scripts then run
// with the code and the permissions that they had on the first primary.
func TestPreparedTransactionFollowsItsShard(t *testing.T) {
	t.Parallel()
	c, decide := newUndecidedShards(t, "--cluster-consistency", "strict")
	first := c.Nodes[1]
	const script = "redis.pcall('SET','{c}denied',1)return(redis.call('SET','{c}time',redis.call('TIME')[2]..math.random(1e9)))"
	library := func(step string) string {
		return "#!lua name=lib\nredis.register_function('add', function(keys) return redis.call('INCRBY', keys[1], " + step + ") end)"
	}
	first.Must("SCRIPT", "LOAD", script)
	first.MustRetry("FUNCTION", "LOAD", library("10"))
	first.Must("ACL", "SETUSER", "app", "on", ">secret", "~c", "~{c}time", "+@all")
	mustStep(first, prepareRequest(1, "c", "app", "INCR c", "EVALSHA "+digest(script)+" 1 c", "FCALL ADD 1 c"))
	first.MustRetry("FUNCTION", "LOAD", "REPLACE", library("100"))

	second := c.Join(c.NewNode().Start(), first)
	c.Replicate(second, first)
	require.Equal(t, "1", second.Info("cross_shard_prepared"))
	reader := dialogueWith(t, first.Addr())
	reader.send("GET c")
	first.AwaitInfo("blocked_clients", "1")

	c.Failover(first, second)
	require.Regexp(t, "^-MOVED", proc.Text(reader.value()))
	second.AwaitInfo("cross_shard_held", "1")
	for _, n := range []*proc.Node{first, second} {
		n.AwaitAOF()
		n.Must("BGREWRITEAOF")
		n.AwaitAOF()
	}
	c.Kill(first, second)
	c.Start(first, second)
	var primary, replica *proc.Node
	c.Await("the shard serves again", func() bool {
		primary, replica = first, second
		if second.Info("role") == "master" {
			primary, replica = second, first
		}
		return primary.Do("GET", "k") == "(nil)" && replica.Replicates(primary)
	})
	primary.AwaitInfo("cross_shard_held", "1")

	decide(1, "c")
	require.Equal(t, "11", primary.MustRetry("GET", "c"))
	require.Equal(t, "1", primary.MustRetry("EXISTS", "{c}time"))
	require.Equal(t, "0", primary.MustRetry("EXISTS", "{c}denied"))
	replica.AwaitInfo("cross_shard_prepared", "0")
	replica.AwaitReply(primary.Do("DEBUG", "DIGEST"), "DEBUG", "DIGEST")
	c.Nodes[2].AwaitInfo("cross_shard_decisions", "0")
}

// A replica is promoted before its data is flushed, so it inherits the shard's prepared transactions.
func TestReplicaLeavesItsShardWithAPreparedTransaction(t *testing.T) {
	t.Parallel()
	c, decide := newUndecidedShards(t)
	primary := c.Nodes[1]
	mustStep(primary, prepareRequest(1, "c", "default", "INCR c"))
	for _, leave := range []string{"CLUSTER REPLICATE NO ONE", "CLUSTER RESET HARD"} {
		n := c.Join(c.NewNode().Start(), primary)
		c.Replicate(n, primary)
		n.AwaitAOF()
		require.Equal(t, "1", n.Info("cross_shard_prepared"))

		require.Equal(t, "OK", dialogueWith(t, n.Addr()).do(leave))
		n.AwaitInfo("cross_shard_prepared", "0")
		require.Equal(t, "0", n.Do("DBSIZE"), leave)
		n.MustRetry("FLUSHALL")

		n.Stop()
		n.Start()
		n.AwaitReply("0", "DBSIZE")
		require.Equal(t, "0", n.Info("cross_shard_prepared"), leave)
	}
	decide(1, "c")
	require.Equal(t, "1", primary.MustRetry("GET", "c"))
}
