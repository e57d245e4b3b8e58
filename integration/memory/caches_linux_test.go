//go:build memory

package memory_test

import (
	"math/rand/v2"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// Protected data grows into a full cache whose values have another size, until no cache key is left.
func TestProtectedDataDisplacesACacheWithinTheBound(t *testing.T) {
	proc.SkipIfShort(t, "writes hundreds of megabytes")
	const maxMB = 64
	for _, compression := range []string{"no", "yes"} {
		t.Run("compression="+compression, func(t *testing.T) {
			p, protected := serve(t, t.TempDir(), maxMB)
			p.Must("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory-cache-databases", 1, "value-compression", compression)
			cached := redis.NewClient(&redis.Options{Addr: p.Addr(), DB: 1, ReadTimeout: proc.Patience})
			defer cached.Close()
			r := rand.New(rand.NewPCG(1, 2))
			for p.Number("evicted_keys") == 0 {
				writeMegabyte(t, cached, r, stringsBetween(500, 2000))
			}
			p.Await("the estimate covers the cache", func() bool { return p.Number("mem_cache_databases") > maxMB<<20*3/4 })
			require.NoError(t, protected.Do(t.Context(), "CMS.INITBYDIM", "sketch", 1<<20, 4).Err(), "eviction can make room for 16 MB")

			keys := int64(1)
			for ; protected.Set(t.Context(), "k"+text(16), text(40<<10), 0).Err() == nil; keys++ {
				if keys%100 == 0 && p.Number("mem_cache_databases") > 8<<20 {
					writeMegabyte(t, cached, r, stringsBetween(500, 2000))
				}
			}
			require.Equal(t, keys, protected.DBSize(t.Context()).Val())
			require.Zero(t, cached.DBSize(t.Context()).Val(), "a write failed beside cache keys")
			require.Greater(t, p.Number("mem_protected"), maxMB<<20*9/10)
			requireBound(t, p, maxMB)
		})
	}
}
