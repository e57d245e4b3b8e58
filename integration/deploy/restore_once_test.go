//go:build integration

package deploy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Argo CD renders the chart without a cluster, and runs the hook after every sync.
func TestRestoreHookWithoutHelmRunsOnce(t *testing.T) {
	for tag, once := range map[string]bool{"": true, "0.5.0": true, "0.10.0": true, "0.4.0": false, "v0.3.0-arm64": false, "0.4": false} {
		text, err := offlineHelm(t, "template", "db", chart, "--show-only", "templates/restore.yaml",
			"--set", "backup.existingClaim=backups,restore.from=monday,restore.extraArgs={--flush}", "--set-string", "image.tag="+tag)
		require.NoError(t, err)
		require.Contains(t, text, `"--flush"`)
		require.Equal(t, once, strings.Contains(text, `"--once"`), "image.tag %q", tag)
	}
}
