//go:build integration

package recovery

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestImportedLibrariesSurviveARestart(t *testing.T) {
	t.Parallel()
	source := proc.NewNodeOf(t, proc.Redis(t), "--repl-diskless-sync-delay", "0").Start()
	source.Must("FUNCTION", "LOAD", library("changed", "good"))
	source.Must("FUNCTION", "LOAD", library("deleted", "good"))
	checkLibrariesAfterRestart(t, functionNotFound, func(c *proc.Cluster, addr, _ string) {
		c.Tool("import", addr, "--from", source.Addr(), "--flush", "--cutover", "--yes")
	})
}
