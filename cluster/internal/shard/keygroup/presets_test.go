package keygroup

import (
	"encoding/json"
	"hash/crc32"
	"testing"
	"unicode"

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

// The count and the checksum are those of unicode.IsPrint in Go 1.26.8, with which release 0.10.0 reads groups.
func TestNewGroupsHaveTheCharactersThatEarlierReleasesRead(t *testing.T) {
	var accepted []rune
	for r := range unicode.MaxRune + 1 {
		if unicode.IsPrint(r) && !isNewCharacter(r) {
			accepted = append(accepted, r)
		}
	}
	require.Equal(t, [2]uint32{148998, 0x49de62f9}, [2]uint32{uint32(len(accepted)), crc32.ChecksumIEEE([]byte(string(accepted)))})

	const older, newer = "\U0001F600", "\U0001FAE9"
	_, err := Add(nil, []string{older, older + ":"})
	require.NoError(t, err)
	for _, words := range [][]string{{"g", "a:", newer + ":"}, {newer, "a:"}} {
		_, err = Add(nil, words)
		require.ErrorContains(t, err, "Unicode 15.0")
	}
	require.Equal(t, "a:", prefixOf("a:"+newer+":b"))
	require.NoError(t, new(slot.Groups).UnmarshalText([]byte("g "+newer+":")), "release 0.10.0 can store this if Go 1.27 built it")
}
