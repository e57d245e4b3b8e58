package node

import (
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/disk"
)

func TestOnlyAMoveAcrossShardsWaitsForTheReceiversFsync(t *testing.T) {
	t.Parallel()
	endpoint := strconv.Itoa(proc.FreePort(t))
	options := []string{"cluster-enabled", "yes", "appendonly", "yes"}
	source := serve(t, append(options, "cluster-endpoint-port", endpoint)...)
	d := &slowSync{faulty: faulty{FS: disk.OS{}}}
	receiver := buildOn(t, d, t.TempDir(), proc.FreePort(t), options...)
	require.NoError(t, receiver.Start())
	require.Equal(t, "OK", source.dial().do("CLUSTER", "ADDSLOTSRANGE", "0", "8191"))       // has {b}
	require.Equal(t, "OK", receiver.dial().do("CLUSTER", "ADDSLOTSRANGE", "8192", "16383")) // has {a} and {d}
	require.Equal(t, "OK", source.dial().do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(receiver.port)))
	mover, other := dialTo(t, "tcp", "127.0.0.1:"+endpoint), dialTo(t, "tcp", "127.0.0.1:"+endpoint)
	eventually(t, func() bool { return other.do("MSET", "{a}old", "1", "{b}old", "1") == "OK" }, "both shards serve")
	require.Equal(t, "1", other.do("RPUSH", "{b}list", "job"))
	require.Equal(t, "1", other.do("SADD", "{b}set", "job"))

	script := "return redis.call('SET', KEYS[2], redis.call('GETDEL', KEYS[1]))"
	for _, move := range []struct {
		command []string
		target  string
	}{
		{[]string{"LMOVE", "{b}list", "{a}list", "LEFT", "LEFT"}, "{a}list"},
		{[]string{"SMOVE", "{b}set", "{a}set", "job"}, "{a}set"},
		{[]string{"RENAME", "{b}old", "{a}renamed"}, "{a}renamed"},
		{[]string{"EVAL", script, "2", "{b}plain", "{a}scripted"}, "{a}scripted"},
	} {
		d.syncHangs.Lock()
		resume := sync.OnceFunc(d.syncHangs.Unlock)
		defer resume()
		require.Equal(t, "OK", other.do("MULTI"))
		other.do("SET", "{b}plain", "1")
		other.do("SET", "{d}plain", "1")
		require.Equal(t, "[OK OK]", other.do("EXEC"))

		mover.send(move.command...)
		direct := receiver.dial()
		eventually(t, func() bool { return direct.do("EXISTS", move.target) == "1" }, "the receiver has run its part")
		require.Equal(t, "OK", other.do("MSET", "{c}during", "1", "{d}during", "1"))
		mover.hasNoReply()
		resume()
		require.NotContains(t, mover.read(), "-", move.command)
	}
}
