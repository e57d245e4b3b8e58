//go:build memory

// Package memory_test checks the anonymous memory of the built server against maxmemory.
package memory_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// A shape returns the command that writes one key, without the key.
type shape func(*rand.Rand) []string

var filler = strings.Repeat("v", 1<<20)

// text returns n bytes that compress by a quarter, so that they fill a node with value-compression too.
func text(n int) string {
	b := append(make([]byte, 0, n+8), filler[:n/4]...)
	for len(b) < n {
		b = binary.LittleEndian.AppendUint64(b, rand.Uint64())
	}
	return string(b[:n])
}

// collection writes n distinct elements of about size bytes, each preceded by its number if pairs is set.
func collection(verb string, n, size int, pairs bool) shape {
	words := []string{verb}
	for i := range n {
		if pairs {
			words = append(words, strconv.Itoa(i*7919%n))
		}
		words = append(words, strconv.Itoa(i)+filler[:size])
	}
	return func(*rand.Rand) []string { return words }
}

// stringsBetween writes strings whose sizes are spread logarithmically.
func stringsBetween(least, most float64) shape {
	return func(r *rand.Rand) []string {
		return []string{"SET", text(int(least * math.Pow(most/least, r.Float64())))}
	}
}

func TestResidentSizeFollowsMaxmemory(t *testing.T) {
	proc.SkipIfShort(t, "writes hundreds of megabytes")
	maxMB := 200
	hashes, lists := collection("HSET", 2000, 200, true), collection("RPUSH", 1000, 100, false)
	workloads := map[string][]shape{"large hashes": {hashes}, "lists": {lists}}
	if soak.Enabled() {
		maxMB = 400
		workloads["sets"] = []shape{collection("SADD", 2000, 30, false)}
		workloads["sorted sets"] = []shape{collection("ZADD", 2000, 30, true)}
		workloads["small hashes"] = []shape{collection("HSET", 3, 100, true)}
		workloads["small streams"] = []shape{func(*rand.Rand) []string { return []string{"XADD", "*", "f", filler[:400]} }}
		idempotent := func(*rand.Rand) []string {
			return []string{"XADD", "IDMP", "producer", "message", "*", "f", filler[:400]}
		}
		workloads["idempotent streams, then lists"] = []shape{idempotent, lists}
		workloads["small hashes, then lists"] = []shape{collection("HSET", 2, 70, true), lists}
		workloads["mixed strings"] = []shape{stringsBetween(16, 128<<10)}
		workloads["changing sizes"] = []shape{stringsBetween(200, 400), stringsBetween(64<<10, 1<<20), hashes, lists}
	}
	for name, phases := range workloads {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			p, c := serve(t, t.TempDir(), maxMB)
			r := rand.New(rand.NewPCG(1, 2))
			for _, next := range phases {
				for range 2 * maxMB {
					writeMegabyte(t, c, r, next)
				}
			}
			requireBound(t, p, maxMB)

			require.NoError(t, c.FlushAllAsync(ctx).Err())
			p.Await("memory is returned", func() bool { return p.Memory("RssAnon") < 32<<20 })
		})
	}
}

func TestLoadingOneLargeHashStaysWithinMaxmemory(t *testing.T) {
	if !soak.Enabled() {
		t.Skip("set SEXTANT_SOAK")
	}
	const maxMB, fields = 400, 1_600_000
	ctx, dir := t.Context(), t.TempDir()
	p, c := serve(t, dir, maxMB)
	for from := 0; from < fields; from += 1000 {
		var pairs []string
		for i := range 1000 {
			pairs = append(pairs, strconv.Itoa(from+i), filler[:200])
		}
		require.NoError(t, c.HSet(ctx, "h", pairs).Err())
	}
	require.NoError(t, c.Save(ctx).Err())
	p.Kill()

	p, c = serve(t, dir, maxMB)
	require.EqualValues(t, fields, c.HLen(ctx, "h").Val())
	requireBound(t, p, maxMB)
}

// serve starts a cache with a memory limit, and returns it with a go-redis client.
func serve(t *testing.T, dir string, maxMB int, flags ...string) (*proc.Node, *redis.Client) {
	p := proc.NewNode(t, append([]string{"--save", "", "--maxmemory", fmt.Sprint(maxMB, "mb"), "--maxmemory-policy", "allkeys-random"}, flags...)...).In(dir).Start()
	c := redis.NewClient(&redis.Options{Addr: p.Addr(), ReadTimeout: proc.Patience})
	t.Cleanup(func() { _ = c.Close() })
	return p, c
}

func writeMegabyte(t *testing.T, c *redis.Client, r *rand.Rand, next shape) {
	pipe := c.Pipeline()
	for sent := 0; sent < 1<<20; {
		words := next(r)
		args := []any{words[0], r.Uint64()}
		for _, w := range words[1:] {
			args, sent = append(args, w), sent+len(w)
		}
		pipe.Do(t.Context(), args...)
	}
	_, err := pipe.Exec(t.Context())
	require.NoError(t, err)
}

func requireBound(t *testing.T, p *proc.Node, maxMB int) {
	t.Helper()
	peak, bound := rss.Peak(p), rss.Bound(maxMB<<20)
	t.Logf("maxmemory %d MB: peak anonymous memory %d of %d MB", maxMB, peak>>20, bound>>20)
	require.LessOrEqual(t, peak, bound)
}
