//go:build integration

package availability

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// eachDataFile runs a parallel subtest for each kind of persistence, and passes it the directives that select it.
func eachDataFile(t *testing.T, test func(t *testing.T, persistence []string)) {
	for name, persistence := range map[string][]string{"aof": durable, "rdb": {"--save", "3600 1", "--appendonly", "no"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, persistence)
		})
	}
}

// damage flips a bit in the name of a key of tag, in the data file that a stopped node will load.
// It returns the file's path in the node's directory and its new content.
func (c *cluster) damage(n *proc.Node, tag string) (name, content string) {
	t := n.T
	t.Helper()
	incremental, _ := filepath.Glob(n.Path("appendonlydir/*.incr.aof"))
	path := slices.Concat(incremental, []string{n.Path("dump.rdb")})[0]
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	keys := c.acked[tag]
	at := bytes.Index(data, []byte(keys[len(keys)-10]))
	require.Positive(t, at, "%s lacks the key", path)
	data[at+len(tag)+2] ^= 0x40
	require.NoError(t, os.WriteFile(path, data, 0o644))
	name, err = filepath.Rel(n.Dir, path)
	require.NoError(t, err)
	return name, string(data)
}

func TestDamagedNodeRecoversFromTheOtherCopy(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		eachDataFile(t, func(t *testing.T, persistence []string) {
			c, primaries, replicas := sixNodes(t, proc.Forever, slices.Concat(mode, persistence)...)
			for _, step := range []struct {
				name             string
				end              func(...*proc.Node)
				tag              string
				damaged, healthy *proc.Node
			}{
				{"crashed replica", c.Kill, c.tags[0], replicas[0], primaries[0]},
				{"crashed primary", c.Kill, c.tags[0], primaries[0], replicas[0]},
				{"stopped replica", c.Stop, c.tags[1], replicas[1], primaries[1]},
				{"stopped primary", c.Stop, c.tags[2], primaries[2], replicas[2]},
			} {
				t.Log(step.name)
				n := step.damaged
				c.awaitSettled()
				c.awaitInSync()
				n.AwaitAOF() // a replica rewrites its AOF after a full sync
				c.write()
				n.MustRetry("SAVE")
				step.end(n)
				name, content := c.damage(n, step.tag)
				n.Launch()
				c.AwaitReplicating(n, step.healthy)
				c.requireServing()
				warning := regexp.MustCompile("damaged.*" + filepath.Base(name))
				n.Await("the log names the damaged file", func() bool { return warning.MatchString(n.ReadFile("log")) })
				assert.Equal(t, content, n.ReadFile("dump.rdb.replaced/"+name))

				// The node has written healthy files.
				n.AwaitAOF()
				c.awaitInSync()
				c.Stop(n)
				require.NoError(t, os.Remove(n.Path("log")))
				c.AwaitReplicating(n.Start(), step.healthy)
				assert.NotContains(t, n.ReadFile("log"), "damaged")
				assert.Equal(t, step.healthy.Do("DBSIZE"), n.Do("DBSIZE"))
			}
		})
	})
}

func TestDamagedFilesStayUntouchedWithoutAnotherCopy(t *testing.T) {
	t.Parallel()
	eachDataFile(t, func(t *testing.T, persistence []string) {
		// In strict mode, the shard would wait for the write that only the damaged files have.
		c, nodes := threeNodes(t, proc.Words(persistence, "--cluster-consistency", "async")...)
		primary, alone := nodes[0], nodes[1]
		replica := c.addReplica(primary)
		c.write()
		primary.MustRetry("SAVE")
		c.Stop(replica)
		c.Kill(primary)
		name, content := c.damage(primary, c.tags[0])

		// The other copy is down, so the node waits for it. A shutdown does not save the empty data set.
		primary.Launch()
		c.requireRefusing(primary, c.tags[0])
		primary.Await("it reports the damage", func() bool { return strings.Contains(primary.Do("INFO", "health"), "data-damaged") })
		assert.Contains(t, c.ToolFails("check", alone.Addr()), primary.Addr()+" has damaged data files")
		c.Stop(primary)
		require.Equal(t, content, primary.ReadFile(name))
		primary.Launch()
		replica.Start()
		c.AwaitReplicating(primary, replica)
		c.requireServing()

		// A node that is alone in its shard exits.
		alone.MustRetry("SAVE")
		c.Kill(alone)
		name, content = c.damage(alone, c.tags[1])
		alone.Launch()
		assert.Equal(t, 1, alone.ExitCode())
		assert.Contains(t, alone.ReadFile("log"), filepath.Base(name))
		assert.Equal(t, content, alone.ReadFile(name))
	})
}
