package node

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

const cacheLine = 64

// memoryOf returns the bytes of *p.
func memoryOf[T any](p *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(p)), unsafe.Sizeof(*p))
}

// sharedLines copies regions that other goroutines may be writing, keyed by the number of the cache line.
//
//go:norace
func sharedLines(regions [][]byte) map[uintptr][cacheLine]byte {
	lines := map[uintptr][cacheLine]byte{}
	for _, region := range regions {
		for i := range region {
			at := uintptr(unsafe.Pointer(&region[i]))
			line := lines[at/cacheLine]
			line[at%cacheLine] = region[i]
			lines[at/cacheLine] = line
		}
	}
	return lines
}

// A request may leave a change in few cache lines of the structures that all loops share: the journal's end and the store's totals.
// The test takes the lowest of several counts, because background work writes there too.
func TestRequestsChangeFewSharedCacheLines(t *testing.T) {
	s := serve(t, "event-loops", "16", "appendonly", "yes", "maxmemory", "4gb", "maxmemory-policy", "allkeys-lru", "hz", "1")
	require.Equal(t, "OK", s.dial().do("SET", "key", "old"))
	var conn *server.Conn
	s.disp.Each(func(_ *session.Session, c *server.Conn) bool {
		conn = c
		return false
	})
	regions := [][]byte{memoryOf(s.disp), memoryOf(s.store), memoryOf(s.repl.Stream), memoryOf(conn.Loop().Server())}

	for request, want := range map[string]int{"GET key": 0, "GET missing%d": 0, "SET key new": 1, "SET key%d new": 2} {
		least := make(chan int)
		conn.Do(func() {
			lowest := math.MaxInt
			for i := range 20 {
				argv := bytes.Fields(bytes.ReplaceAll([]byte(request), []byte("%d"), fmt.Append(nil, i)))
				before, changed := sharedLines(regions), 0
				s.disp.Command(conn, argv)
				for at, line := range sharedLines(regions) {
					if line != before[at] {
						changed++
					}
				}
				lowest = min(lowest, changed)
			}
			conn.Out.Truncate(0)
			least <- lowest
		})
		require.Equal(t, want, <-least, request)
	}
}
