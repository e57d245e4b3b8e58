package node

import (
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLargeWriteDoesNotWaitForSlowReadersOfWriteReplies(t *testing.T) {
	t.Parallel()
	const replyBytes, chunkBytes = 20 << 20, 64 << 10
	// In this process, the heap of the other tests would count toward maxmemory.
	n := launch(t, t.TempDir(), "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru")
	c := n.dial()
	for i := range 700 {
		require.Equal(t, "OK", c.do("SET", strconv.Itoa(i), strings.Repeat("v", 100_000)))
	}
	var readers sync.WaitGroup
	var finished, stop atomic.Bool
	defer readers.Wait()
	defer stop.Store(true)
	for range 3 {
		slow := n.dial()
		slow.send("EVAL", "return string.rep('v', ARGV[1])", "0", strconv.Itoa(replyBytes))
		_, err := slow.r.ReadString('\n')
		require.NoError(t, err)
		readers.Go(func() {
			for left := replyBytes / 2; left > 0 && !stop.Load(); left -= chunkBytes {
				_, _ = io.CopyN(io.Discard, slow.r, chunkBytes)
				time.Sleep(200 * time.Millisecond) // the pace of the link
			}
			finished.Store(true)
		})
	}
	require.Equal(t, "OK", c.do("SET", "large", strings.Repeat("v", 1_500_000)))
	require.False(t, finished.Load(), "the write waited until a reader had half of its reply")
}
