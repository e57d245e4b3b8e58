package server

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRankingIsReusedUntilAClientOutgrowsIt(t *testing.T) {
	conns := make([]*Conn, 4*minKeptRanking)
	for i := range conns {
		conns[i] = &Conn{id: uint64(i)}
		conns[i].counted.Store(2000)
	}
	var r ranking
	listings := 0
	evict := func() int {
		v, ok := r.next(func() []*Conn { listings++; return conns })
		require.True(t, ok)
		v.c.counted.Store(0)
		r.dropIfShort()
		return int(v.c.id)
	}
	setCost := func(i int, bytes int64) {
		conns[i].counted.Store(bytes)
		r.noteCost(bytes)
	}
	for i := range 100 {
		setCost(900, 2000+int64(i))
		require.Equal(t, i, evict())
	}
	setCost(100, 500)
	conns[101].keep.Store(true)
	require.Equal(t, 102, evict(), "one has shrunk, and one may not be evicted")
	require.Equal(t, 1, listings)

	setCost(800, 5000)
	require.Equal(t, 800, evict())
	require.Equal(t, 2, listings)
}
