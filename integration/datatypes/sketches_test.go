package datatypes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestSketchesRespectMaxmemory(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, append(directives, "--maxmemory", "100mb", "--maxmemory-policy", "noeviction", "--appendonly", "yes")...).Start()
	for _, command := range [][]any{
		{"BF.RESERVE", "k", "0.001", 1 << 30}, {"BF.INSERT", "k", "CAPACITY", 1 << 30, "ITEMS", "a"},
		{"CF.RESERVE", "k", 1 << 30}, {"CF.INSERT", "k", "CAPACITY", 1 << 30, "ITEMS", "a"},
		{"CMS.INITBYDIM", "k", 1 << 25, 8}, {"TOPK.RESERVE", "k", 1, 1 << 25, 8, "0.9"},
	} {
		require.Contains(t, n.Do(command...), "does not fit in 'maxmemory'", command)
	}
	require.Equal(t, "0", n.Must("DBSIZE"))

	// A reservation counts before its pages exist, also for the next command of a transaction.
	reserve := func(key string) []string { return []string{"CMS.INITBYDIM", key, "15000000", "1"} }
	results := n.Send([]string{"MULTI"}, reserve("a"), reserve("b"), []string{"EXEC"})[3].Elems
	require.NoError(t, results[0].Err())
	require.ErrorContains(t, results[1].Err(), "OOM")
	require.Greater(t, n.MustReply("MEMORY", "USAGE", "a").Int, int64(60_000_000))

	// A small key with an expiry does not make room for a large sketch.
	n.Must("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	n.Must("SET", "volatile", "v", "EX", 1000)
	require.Contains(t, n.Do("CMS.INITBYDIM", "b", 20_000_000, 1), "does not fit in 'maxmemory'")
	n.Must("CONFIG", "SET", "maxmemory-policy", "noeviction")
	n.Must("FLUSHALL", "SYNC")

	// The AOF, which is replayed without the check, must hold only the items that were added.
	n.Must("BF.RESERVE", "bloom", "1e-9", 1000, "EXPANSION", 32768)
	n.Must("CF.RESERVE", "cuckoo", 8192, "EXPANSION", 32768)
	items := []string{"BF.MADD", "bloom"}
	for i := range 1010 {
		items = append(items, fmt.Sprint(i))
	}
	replies := n.Send(items, strings.Fields("CF.INSERT cuckoo ITEMS a a a a a b"))
	require.Len(t, replies[0].Elems, 1001)
	require.ErrorContains(t, replies[0].Elems[1000].Err(), "OOM")
	require.Equal(t, "[1 1 1 1 -1 -1]", proc.Text(replies[1]))
	digest := n.Must("DEBUG", "DIGEST")
	n.Restart()
	require.Equal(t, digest, n.Must("DEBUG", "DIGEST"))
}

// A replica that starts from a snapshot must follow the random decay of a top-k list and the merges of a t-digest.
func TestSketchesReplicateDeterministically(t *testing.T) {
	t.Parallel()
	primary := proc.NewNode(t, append(directives, "--repl-diskless-sync-delay", "0")...).Start()
	replica := proc.NewNode(t, directives...).Start()
	primary.Must("TOPK.RESERVE", "topk", 5)
	primary.Must("TDIGEST.CREATE", "digest", "COMPRESSION", 20)
	update := func(from int) {
		var requests [][]string
		for i := from; i < from+1000; i++ {
			item := fmt.Sprint(i * i % 97)
			requests = append(requests, []string{"TOPK.ADD", "topk", item}, []string{"TDIGEST.ADD", "digest", item}, []string{"TDIGEST.CDF", "digest", item})
		}
		send(primary, requests)
	}
	update(0)
	replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
	replica.AwaitReply("2", "EXISTS", "topk", "digest")
	update(1000)
	replica.AwaitReply(primary.Must("DEBUG", "DIGEST"), "DEBUG", "DIGEST")
}

func TestCuckooLayerLimits(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, append(directives, "--appendonly", "yes")...).Start()
	n.Must("CF.RESERVE", "k", 4)
	replies := n.Send(strings.Fields("CF.INSERT k ITEMS" + strings.Repeat(" a", 5000)))[0].Elems
	require.Len(t, replies, 5000)
	require.EqualValues(t, -1, replies[4999].Int)
	require.Contains(t, n.Must("CF.INFO", "k"), "Number of filters 1024 ")
	require.Contains(t, n.Do("CF.ADD", "k", "b"), "Maximum expansions reached")

	// A Redis source can have a higher limit. The AOF must repeat that addition, but none of the refused ones.
	send(n, [][]string{{"CLIENT", "IMPORT-STREAM"}, {"CF.ADD", "k", "b"}})
	digest := n.Must("DEBUG", "DIGEST")
	n.Restart()
	require.Equal(t, digest, n.Must("DEBUG", "DIGEST"))
}
