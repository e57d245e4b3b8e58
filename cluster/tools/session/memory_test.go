package session

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBlessedKeysAreNotEvictable(t *testing.T) {
	for _, c := range []struct {
		policy, caches, blessed string
		want                    int64
	}{
		{"allkeys-lru", "", "", 1000},
		{"allkeys-lru", "", "75", 250},
		{"allkeys-lru", "", "100", 0},
		{"volatile-lru", "", "10", 300},
		{"volatile-lru", "", "50", 0},
		{"noeviction", "0", "50", 300},
	} {
		info := Vitals{
			"used_memory": "1000", "mem_cache_databases": "300", "db0": "keys=100,expires=40",
			"maxmemory_policy": c.policy, "maxmemory_cache_databases": c.caches, "blessed_keys": c.blessed,
		}
		require.Equal(t, c.want, info.Memory().Evictable, "%+v", c)
	}
}
