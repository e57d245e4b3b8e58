//go:build integration

package cluster

import (
	"testing"

	"github.com/sextantdb/sextant/integration/internal/share"
)

// sharedGrid forms a cluster of three primaries, and returns a function that runs a subtest on it under the rules of share.Run.
func sharedGrid(t *testing.T) (run func(name string, test func(*testing.T, *grid))) {
	g := newGrid(t, 3)
	g.formOurs(0)
	return func(name string, test func(*testing.T, *grid)) {
		share.Run(t, g.Cluster, name, func(t *testing.T) {
			t.Cleanup(g.awaitNoImport)
			test(t, g)
		})
	}
}

func TestToolSafeguards(t *testing.T) {
	t.Parallel()
	run := sharedGrid(t)
	run("BackupToolsRefuseURLs", testBackupToolsRefuseURLs)
	run("RestoreChecksCoverage", testRestoreChecksCoverage)
	run("ImportStreamGrantsNoPrivileges", testImportStreamGrantsNoPrivileges)
}

func TestImportSources(t *testing.T) {
	t.Parallel()
	run := sharedGrid(t)
	run("ImportCopiesReplacedVectors", testImportCopiesReplacedVectors)
	run("ImportFromAnotherJSONModule", testImportFromAnotherJSONModule)
	run("ImportPausesTheReplicasThatSentinelCouldPromote", testImportPausesTheReplicasThatSentinelCouldPromote)
	run("ImportNamesWhatIsWrongWithItsSource", testImportNamesWhatIsWrongWithItsSource)
}

func TestCrossShardOrderAndAtomicity(t *testing.T) {
	t.Parallel()
	c := newShards(t)
	run := func(name string, test func(*testing.T, *shards)) {
		share.Run(t, c.Cluster, name, func(t *testing.T) { test(t, c) })
	}
	run("PipelineRunsAfterItsClientLeaves", testPipelineRunsAfterItsClientLeaves) // first, because it counts the endpoint's clients
	run("PipelinesKeepTheirOrderAcrossShards", testPipelinesKeepTheirOrderAcrossShards)
	run("BackupHasNoHalfTransaction", testBackupHasNoHalfTransaction)
}
