//go:build integration

// Package stored tests that the current version opens the files of every release.
//
// A release runs the writer of each scenario once. Its files, and its replies to the commands that read them back, are committed as
// testdata/VERSION.tar.zst. The readers need only that archive.
//
// Archives are never regenerated. A scenario therefore keeps its name, its ports and its directory layout, and stores nothing that
// expires or names a path. A new scenario, or new data in an old one, starts with the next release.
package stored

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/proc"
)

// scripts/write-stored-data.sh sets these flags.
var (
	writeVersion = flag.String("stored.write", "", "the release whose archive TestWriteArchive creates")
	writeServer  = flag.String("stored.server", "", "that release's server")
	writeHost    = flag.String("stored.embedhost", "", "testdata/embedhost, compiled against that release")
)

// outputVariable passes the directory of a new archive to the processes of the writers.
const outputVariable = "SEXTANT_TEST_STORED_OUTPUT"

// scenario is a set of files and a way to open it. Each runs in a network namespace of its own, because the files contain ports.
type scenario struct {
	name  string
	since string // the first release whose archive has the files
	// Either write creates the files, or they are those of the scenario sameAs.
	write  func(*fixture)
	sameAs string
	read   func(*fixture)
	// variant marks a scenario that only starts the file formats of other scenarios in another way. See sampled.
	variant bool
}

var scenarios = []scenario{
	{name: "rdb", since: "0.1.0", write: rdbFiles.write, read: rdbFiles.read},
	{name: "aof", since: "0.1.0", write: aofFiles.write, read: aofFiles.read},
	{name: "aof-without-preamble", since: "0.1.0", write: plainAOFFiles.write, read: plainAOFFiles.read},
	{name: "aof-checksums", since: "0.3.0", write: writeChecksums, read: readChecksums},
	{name: "aof-resume", since: "0.3.0", write: writeResume, read: readResume},
	{name: "acl-file", since: "0.1.0", write: writeACLFile, read: readACLFile},
	{name: "rewritten-config", since: "0.1.0", write: writeConfig, read: readConfig},
	{name: "sentinel", since: "0.1.0", write: writeSentinel, read: readSentinel},

	{name: "stopped", since: "0.1.0", write: stopped.write, read: stopped.read},
	{name: "stopped-without-primary", since: "0.1.0", sameAs: "stopped", read: stopped.readWithout(firstPrimary), variant: true},
	{name: "killed", since: "0.1.0", write: killed.write, read: killed.read},
	{name: "killed-without-primary", since: "0.1.0", sameAs: "killed", read: killed.readWithout(firstPrimary), variant: true},
	{name: "killed-without-replica", since: "0.1.0", sameAs: "killed", read: killed.readWithout(firstReplica), variant: true},
	{name: "tls", since: "0.1.0", write: writeTLS, read: readTLS, variant: true},
	{name: "bus-keys", since: "0.2.0", write: writeBusKeys, read: readBusKeys, variant: true},
	{name: "restored-snapshot", since: "0.2.0", write: writeRestoredSnapshot, read: readRestoredSnapshot, variant: true},
	{name: "stale-aof", since: "0.2.0", write: writeStaleAOF, read: readStaleAOF, variant: true},
	{name: "cluster-up", since: "0.1.0", write: writeClusterUp, read: readClusterUp, variant: true},
	{name: "embedded", since: "0.2.0", write: writeEmbedded, read: readEmbedded},

	{name: "open-slot", since: "0.1.0", write: writeOpenSlot, read: readOpenSlot},
	{name: "migration-rdb", since: "0.2.0", write: migrationRDB.write, read: migrationRDB.read, variant: true},
	{name: "migration-aof", since: "0.2.0", write: migrationAOF.write, read: migrationAOF.read},
	{name: "export-log", since: "0.3.0", write: writeExportLog, read: readExportLog},
	{name: "intents", since: "0.3.0", write: writeIntents, read: readIntents},
	{name: "key-move", since: "0.5.0", write: writeKeyMove, read: readKeyMove},

	{name: "shared-state", since: "0.3.0", write: writeSharedState, read: readSharedState},
	{name: "shape", since: "0.4.0", write: writeShape, read: readShape},

	{name: "backup", since: "0.2.0", write: writeBackup, read: readBackup},
	{name: "encrypted-backup", since: "0.4.0", sameAs: "backup", read: readEncryptedBackup, variant: true},
	{name: "standby", since: "0.4.0", write: writeStandby, read: readStandby},
	{name: "archive", since: "0.4.0", sameAs: "standby", read: readArchive},
}

// folder names the scenario's directory in an archive.
func (s scenario) folder() string { return cmp.Or(s.sameAs, s.name) }

func TestMain(m *testing.M) {
	quiet.RequireForPackage()
	// The scenarios mostly wait for elections, so more of them than there are CPUs can run at once.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	proc.Main(m)
}

// eachScenario runs a parallel subtest in its own network namespace for each scenario that a release supports.
func eachScenario(t *testing.T, version string, include func(scenario) bool, test func(*testing.T, scenario)) {
	for _, s := range scenarios {
		if atLeast(version, s.since) && include(s) {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				if proc.Isolated(t) {
					test(t, s)
				}
			})
		}
	}
}

// prepareProcesses sets the environment of the namespaces. They share one server binary. The tests start it thousands of times, and a
// single thread saves a third of the CPU time.
func prepareProcesses(t *testing.T, binary string) {
	t.Setenv("SEXTANT_TEST_BINARY", binary)
	t.Setenv("SEXTANT_EVENT_LOOPS", "1")
	t.Setenv("GOMAXPROCS", "1")
}

func archivePath(version string) string { return filepath.Join("testdata", version+".tar.zst") }

// sampled returns the scenarios to run for a release. A sample has all of them for the previous release, and for those before 0.5.0,
// whose cold starts differ. It omits the variants for the releases in between.
func sampled(t *testing.T, version string) func(scenario) bool {
	whole := !sample.Enabled() || !atLeast(version, "0.5.0") || version == proc.PreviousVersion(t)
	return func(s scenario) bool { return whole || !s.variant }
}

func TestFilesOfEveryReleaseOpen(t *testing.T) {
	proc.SkipIfShort(t, "starts clusters")
	prepareProcesses(t, proc.Binary())
	for _, version := range proc.Versions(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			require.FileExists(t, archivePath(version), "scripts/write-stored-data.sh creates the archive of a new release")
			eachScenario(t, version, sampled(t, version), func(t *testing.T, s scenario) {
				dir := t.TempDir()
				require.NoError(t, unpack(archivePath(version), s.folder(), dir))
				s.read(&fixture{t: t, version: version, program: proc.Binary(), dir: dir})
			})
		})
	}
}

// TestPreviousReleaseOpensCurrentFiles is a rollback of stopped nodes. The current version uses only the features of that release.
func TestPreviousReleaseOpensCurrentFiles(t *testing.T) {
	version, release := proc.PreviousVersion(t), proc.PreviousRelease(t)
	prepareProcesses(t, proc.Binary())
	// The reader of an embedded cluster is the test's own process, and so cannot be the release.
	include := func(s scenario) bool { return s.write != nil && s.name != "embedded" }
	eachScenario(t, version, include, func(t *testing.T, s scenario) {
		dir := t.TempDir()
		s.write(&fixture{t: t, version: version, program: proc.Binary(), dir: dir})
		s.read(&fixture{t: t, version: version, program: release, dir: dir})
	})
}

func TestWriteArchive(t *testing.T) {
	if *writeVersion == "" {
		t.Skip("scripts/write-stored-data.sh runs this once for each release")
	}
	archive := archivePath(*writeVersion)
	require.NoFileExists(t, archive, "an archive is never regenerated")
	prepareProcesses(t, *writeServer) // the current version must not touch the files
	root := os.Getenv(outputVariable)
	if root == "" {
		root = t.TempDir()
		t.Setenv(outputVariable, root)
		t.Cleanup(func() { // after the subtests
			if !t.Failed() {
				require.NoError(t, pack(root, archive))
			}
		})
	}
	eachScenario(t, *writeVersion, func(s scenario) bool { return s.write != nil }, func(t *testing.T, s scenario) {
		dir := filepath.Join(root, s.folder())
		require.NoError(t, os.Mkdir(dir, 0o755))
		s.write(&fixture{t: t, version: *writeVersion, program: *writeServer, dir: dir})
	})
}
