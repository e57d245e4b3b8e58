package info

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHistory(t *testing.T) {
	var h history
	var r reading
	now := time.Unix(1_000_000, 0)
	pass := func(seconds int) {
		for range seconds {
			now, r.uptime = now.Add(time.Second), r.uptime+time.Second
			r.ops, r.hits, r.misses, r.evictions, r.cpu = r.ops+16, r.hits+3, r.misses+1, r.evictions+2, r.cpu+time.Second/4
			r.monitoring += 6
			h.add(now, func() reading { return r })
		}
	}
	last := func() string { return h.load()[len(h.load())-1].text }

	pass(4)
	require.Empty(t, h.load(), "a rate needs two readings")
	r.memory, r.clients, r.primary = 7, 8, true
	pass(2*3600 - 4)
	require.Len(t, h.load(), 720)
	require.Equal(t, "time=1007200,ops_per_sec=10.0,hits_per_sec=3.0,misses_per_sec=1.0,evictions_per_sec=2.0,cpu_percent=25.0,memory=7,clients=8,primary=1", last())

	r.hits = 0
	pass(5)
	require.Contains(t, last(), "hits_per_sec=3.0", "after a reset")

	now = now.Add(-time.Minute)
	pass(5)
	require.Contains(t, last(), "time=1007150,ops_per_sec=10.0", "after a step back of the clock")
	require.Len(t, h.load(), 709)
}
