//go:build integration

package commit

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

func TestBulkWriterWaitsForTheReplicaWhileOtherClientsRun(t *testing.T) {
	for name, load := range map[string]struct{ writes, bytes int }{"large values": {32, 1 << 20}, "small values": {8000, 100}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, 1, "--cluster-consistency", "strict")
			primary, replica := c.shards[0].primary, c.shards[0].replicas[0]
			c.network.DelayReplication(replica.Node, proc.Forever)

			bulk, err := net.Dial("tcp", primary.Addr())
			require.NoError(t, err)
			defer bulk.Close()
			go func() { // errors show as missing replies
				out, value := bufio.NewWriter(bulk), strings.Repeat("v", load.bytes)
				for i := range load.writes {
					_, _ = out.Write(resp.AppendCommandStrings(nil, "SET", fmt.Sprintf("{%s}%d", firstKey, i), value))
				}
				_ = out.Flush()
				_ = bulk.(*net.TCPConn).CloseWrite()
			}()
			primary.AwaitInfo("blocked_clients", "1")
			require.Less(t, primary.Number("strict_lag_bytes"), 2<<20)

			before, other := primary.Number("master_repl_offset"), make(chan string, 1)
			go func() { other <- primary.Do("SET", firstKey, strings.Repeat("v", 1000)) }()
			primary.Await("a small write runs", func() bool { return primary.Number("master_repl_offset") > before+1000 })

			c.network.DelayReplication(replica.Node, 0)
			require.Equal(t, "OK", <-other)
			replies, err := io.ReadAll(bulk)
			require.NoError(t, err)
			require.Equal(t, load.writes, strings.Count(string(replies), "+OK\r\n"))
			require.Equal(t, "2", primary.ClusterInfo("in_sync"))
		})
	}
}
