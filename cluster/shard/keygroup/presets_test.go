package keygroup

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestPresetsKeepALibrarysKeysTogether(t *testing.T) {
	for name, keys := range map[string][]string{
		"celery":            {"celery", "celery\x06\x163", "unacked", "unacked_index", "_kombu.binding.celery"},
		"docket":            {"docket:stream", "docket:queue", "docket:runs:1"},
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

func TestCeleryPresetSpreadsResultsAndLeavesAnOlderGroupAlone(t *testing.T) {
	preset, err := Add(nil, []string{"celery"})
	require.NoError(t, err)
	for _, key := range []string{"celery-task-meta-1", "celery-taskset-meta-1"} {
		require.Equal(t, slot.OfString(key), preset.OfString(key))
	}
	var saved State
	require.NoError(t, json.Unmarshal(Encode(State{Groups: preset}), &saved))
	require.True(t, preset.Equal(saved.Groups))
	require.Equal(t, `celery _kombu. "celery\x06\x16" unacked`, Typed(preset.Lines()[0]))

	older, err := Add(nil, []string{"celery", "_kombu.", "celery", "unacked"})
	require.NoError(t, err)
	require.Empty(t, Missing(older, preset))
	require.NotEmpty(t, Missing(preset, older))
	again, err := Add(older, []string{"celery"})
	require.NoError(t, err)
	require.True(t, again.Equal(older))
}

func TestRewrittenConfigurationNamesTheCeleryPreset(t *testing.T) {
	g, err := Add(nil, []string{"celery"})
	require.NoError(t, err)
	require.Equal(t, []string{"celery"}, Configured(g.Lines()[0]))
	require.Equal(t, []string{"rq", "rq:"}, Configured("rq rq:"))
}
