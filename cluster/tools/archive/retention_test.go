package archive

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func prune(t *testing.T, latest string, keep uint) ([]string, error) {
	return Prune(t.Context(), Location{Path: filepath.Dir(latest)}, filepath.Base(latest), keep)
}

func TestPruneBackups(t *testing.T) {
	parent := t.TempDir()
	backups := []struct {
		name           string
		complete, kept bool
	}{
		{"backup-20260101T030000.000Z", false, false},
		{"backup-20260102T030000.000Z", true, false},
		{"backup-20260103T030000.000Z", true, true},
		{"backup-20260104T030000.000Z", false, true}, // must not displace a complete backup
		{"backup-20260105T030000.000Z", true, true},  // the latest
		{"backup-20260106T030000.000Z", true, true},  // from a clock that was ahead
		{"backup-1", true, true},
		{"archive", true, true},
	}
	for _, b := range backups {
		require.NoError(t, os.Mkdir(filepath.Join(parent, b.name), 0o700))
		if b.complete {
			require.NoError(t, os.WriteFile(filepath.Join(parent, b.name, "manifest.json"), []byte(`{"format":1}`), 0o600))
		}
	}
	_, err := prune(t, filepath.Join(parent, "backup-20260105T030000.000Z"), 2)
	require.NoError(t, err)
	for _, b := range backups {
		_, err := os.Stat(filepath.Join(parent, b.name))
		assert.Equal(t, b.kept, err == nil, b.name)
	}
}

func TestPruneKeepsTheLastBackupBeforeALoss(t *testing.T) {
	for name, c := range map[string]struct {
		split, first, second int // the slot boundary and the shards' keys from the third backup on
		kept                 bool
	}{
		"all keys lost":     {8000, 0, 0, true},
		"one shard lost":    {8000, 150, 3, true},
		"cluster recreated": {9000, 5, 5, true},
		"slots moved":       {100, 1, 199, false},
		"some keys deleted": {8000, 60, 60, false},
	} {
		parent := t.TempDir()
		dir := func(day int) string { return filepath.Join(parent, fmt.Sprintf("backup-202601%02dT030000.000Z", day)) }
		backup := func(day, split, first, second int) []string {
			require.NoError(t, os.Mkdir(dir(day), 0o700))
			manifest := fmt.Appendf(nil, `{"format":1,"shards":[{"slots":[[0,%d]],"keys":%d},{"slots":[[%d,16383]],"keys":%d}]}`, split, first, split+1, second)
			require.NoError(t, os.WriteFile(filepath.Join(dir(day), "manifest.json"), manifest, 0o600))
			warnings, err := prune(t, dir(day), 2)
			require.NoError(t, err)
			return warnings
		}
		backup(1, 8000, 100, 100)
		backup(2, 8000, 100, 100)
		for day := 3; day <= 6; day++ {
			assert.Equal(t, c.kept && day > 3, len(backup(day, c.split, c.first, c.second)) == 1, name)
		}
		want := []string{dir(2), dir(5), dir(6)}
		if !c.kept {
			want = want[1:]
		}
		left, err := filepath.Glob(filepath.Join(parent, "*"))
		require.NoError(t, err)
		assert.Equal(t, want, left, name)
	}
}

func TestPruneIsBoundedWhenShardsFluctuate(t *testing.T) {
	parent, random, shards := t.TempDir(), rand.New(rand.NewPCG(1, 2)), make([]string, 16)
	for run := range int64(60) {
		for i, rank := range random.Perm(len(shards)) { // half of the shards are empty
			shards[i] = fmt.Sprintf(`{"slots":[[%d,%d]],"keys":%d}`, i, i, rank%2*100)
		}
		dir := filepath.Join(parent, time.Unix(run, 0).UTC().Format(DatedName))
		require.NoError(t, os.Mkdir(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "manifest.json"), []byte(`{"format":1,"shards":[`+strings.Join(shards, ",")+`]}`), 0o600))
		extra, err := prune(t, dir, 2)
		require.NoError(t, err)
		require.LessOrEqual(t, len(extra), len(shards)/2)
	}
}

func TestPruneKeepsSharedStateAndOtherClusters(t *testing.T) {
	const plain, withUsers = `{"format":1,"cluster":"a"}`, `{"format":1,"cluster":"a","shared":{"file":"shared.json"}}`
	parent, latest := t.TempDir(), ""
	var want []string
	for _, b := range []struct {
		hoursAgo int
		manifest string
		kept     bool
	}{
		{30, "", false},
		{9, `{"format":1}`, false},
		{8, `{"format":1,"cluster":"b"}`, true},
		{7, withUsers, false},
		{6, withUsers, true},
		{5, plain, false},
		{4, "", true}, // cluster b may be writing it
		{3, plain, true},
		{2, `{"format":1,"cluster":"b"}`, true},
		{1, plain, true},
	} {
		latest = filepath.Join(parent, time.Now().Add(-time.Duration(b.hoursAgo)*time.Hour).UTC().Format(DatedName))
		require.NoError(t, os.Mkdir(latest, 0o700))
		if b.manifest != "" {
			require.NoError(t, os.WriteFile(filepath.Join(latest, manifestName), []byte(b.manifest), 0o600))
		}
		if b.kept {
			want = append(want, latest)
		}
	}
	warnings, err := prune(t, latest, 2)
	require.NoError(t, err)
	assert.Len(t, warnings, 2)
	left, err := filepath.Glob(filepath.Join(parent, "*"))
	require.NoError(t, err)
	assert.Equal(t, want, left)
}
