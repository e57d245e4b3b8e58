package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
			require.NoError(t, os.WriteFile(filepath.Join(parent, b.name, "manifest.json"), nil, 0o600))
		}
	}
	require.NoError(t, pruneBackups(filepath.Join(parent, "backup-20260105T030000.000Z"), 2))
	for _, b := range backups {
		_, err := os.Stat(filepath.Join(parent, b.name))
		assert.Equal(t, b.kept, err == nil, b.name)
	}
}
