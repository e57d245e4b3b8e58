package keygroup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestPresetsKeepALibrarysKeysTogether(t *testing.T) {
	for name, keys := range map[string][]string{
		"celery":            {"celery", "celery\x06\x163", "unacked", "unacked_index", "_kombu.binding.celery"},
		"laravel":           {"queues:default", "laravel_database_queues:default:reserved", "laravel-database-queues:mail:notify"},
		"limits":            {"LIMITS:*", "LIMITS:{LIMITER/user/5/1/minute}", "LIMITER/user/5/1/minute"},
		"python-redis-lock": {"lock:report", "lock-signal:report"},
	} {
		g, err := Add(nil, []string{name})
		require.NoError(t, err)
		for _, key := range keys {
			require.Equal(t, slot.OfString(name), g.OfString(key), key)
		}
	}
}
