//go:build integration

package deploy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Argo CD renders the chart without a cluster, and runs the hook after every sync.
func TestRestoreHookWithoutHelmRunsOnce(t *testing.T) {
	text, err := offlineHelm(t, "template", "db", chart, "--show-only", "templates/restore.yaml",
		"--set", "backup.existingClaim=backups,restore.from=monday,restore.extraArgs={--flush}")
	require.NoError(t, err)
	require.Contains(t, text, `"--flush"`)
	require.Contains(t, text, `"--once"`)
}
