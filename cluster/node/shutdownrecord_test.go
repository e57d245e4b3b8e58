package node

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/disk"
)

func recordPath(v *config.Values) string { return v.Path(v.ClusterConfigFile) + ".shutdown" }
func proofPath(v *config.Values) string  { return v.Path(v.DBFilename) + ".complete" }
func keptDir(v *config.Values) string    { return v.Path(v.DBFilename) + ".replaced" }

// stoppedClusterNode returns a cluster node that has saved one key and shut down, and its directives.
func stoppedClusterNode(t *testing.T) (*testNode, []string) {
	args := []string{"cluster-enabled", "yes", "cluster-node-timeout", "2000", "save", "3600 1", "appendonly", "no", "cluster-consistency", "async"}
	s := serve(t, args...)
	c := s.dial()
	require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster serves")
	s.shutDownCleanly()
	return s, args
}

func TestClusterNodeLeavesOneShutdownRecord(t *testing.T) {
	t.Parallel()
	s, args := stoppedClusterNode(t)
	v := s.cfg.Now()
	require.FileExists(t, recordPath(v))
	require.NoFileExists(t, proofPath(v))

	s = s.again(args...)
	require.True(t, s.boot.Recovery.Complete)
	require.NoFileExists(t, recordPath(v))
	require.False(t, s.again(args...).boot.Recovery.Complete, "Stop is not a clean shutdown")
}

func TestShutdownFilesOfTheReleasesAreRead(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]shard.Recovery{
		"0.1.0": {Complete: true},
		"0.2.0": {Complete: true, LedIn: 7, Unchanged: 6, Offset: 99},
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s, args := stoppedClusterNode(t)
			v := s.cfg.Now()
			data, err := os.ReadFile(v.Path(v.DBFilename))
			require.NoError(t, err)
			fingerprint := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d\n%s%s", len(data), data, data)))
			require.NoError(t, os.Remove(recordPath(v)))
			info, err := os.Stat(v.Path(v.DBFilename))
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(proofPath(v), fmt.Appendf(nil, "%d %d\n", info.Size(), info.ModTime().UnixNano()), 0o644))
			if release == "0.2.0" {
				text := fmt.Appendf(nil, `{"appendonly":false,"fingerprint":%q,"led":7,"unchanged":6,"offset":99}`, fingerprint)
				require.NoError(t, os.WriteFile(recordPath(v), text, 0o644))
			}
			dropSaveCount(t, v)

			require.Equal(t, want, s.again(args...).boot.Recovery)
			require.NoFileExists(t, proofPath(v))
			require.NoFileExists(t, recordPath(v))
		})
	}
}

// dropSaveCount rewrites the state file as a release would.
func dropSaveCount(t *testing.T, v *config.Values) {
	path := v.Path(v.ClusterConfigFile)
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	state, err := topology.Decode(text, true)
	require.NoError(t, err)
	for i, r := range state.Records {
		state.Records[i].Value = regexp.MustCompile(` saves=\d+`).ReplaceAllString(r.Value, "")
	}
	require.NoError(t, os.WriteFile(path, state.Log.Begin(state.Generation+1, state.Records), 0o644))
}

// Release 0.1.0 may have acknowledged writes and crashed, leaving the data files and the record as they were.
func TestProofDoesNotSurviveARollback(t *testing.T) {
	t.Parallel()
	s, args := stoppedClusterNode(t)
	dropSaveCount(t, s.cfg.Now())
	require.Zero(t, s.again(args...).boot.Recovery)
}

func TestStandaloneRunRetractsTheClustersAlwaysProof(t *testing.T) {
	t.Parallel()
	args := []string{"cluster-enabled", "yes", "cluster-consistency", "strict", "appendonly", "yes", "appendfsync", "always"}
	s := serve(t, args...).again(args...)
	require.True(t, s.boot.Recovery.Complete)
	require.False(t, s.again("appendonly", "yes").again(args...).boot.Recovery.Complete)
}

// CONFIG SET appendonly publishes the directive before it enables the AOF.
func TestNoAlwaysProofBeforeTheAOFIsEnabled(t *testing.T) {
	t.Parallel()
	s := serve(t, "appendfsync", "always")
	s.cfg.Change(func(v *config.Values) { v.AppendOnly = true })
	s.files.MarkAlways()
	require.NoFileExists(t, proofPath(s.cfg.Now()))
}

func TestNoAlwaysProofAfterThePolicyHasChangedAgain(t *testing.T) {
	t.Parallel()
	d := &faulty{FS: disk.OS{}}
	s := buildOn(t, d, t.TempDir(), proc.FreePort(t), "appendonly", "yes", "appendfsync", "always")
	require.NoError(t, s.Start())
	d.hangs.Lock()
	resume := sync.OnceFunc(d.hangs.Unlock)
	defer resume()
	s.aof.SetFlushSleep(time.Nanosecond) // keeps the write off the event loop
	s.dial().send("SET", "k", "v")
	eventually(t, func() bool { return d.writing.Load() > 0 }, "the write hangs")

	var marking sync.WaitGroup
	marking.Go(s.files.MarkAlways)
	time.Sleep(50 * time.Millisecond) // no signal shows that MarkAlways waits for the disk; if it is late, the test still passes
	require.Equal(t, "OK", s.dial().do("CONFIG", "SET", "appendfsync", "everysec"))
	resume()
	marking.Wait()
	require.NoFileExists(t, proofPath(s.cfg.Now()))
}
