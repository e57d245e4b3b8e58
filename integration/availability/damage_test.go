package availability

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// eachDataFile runs a parallel subtest for each kind of persistence, and passes it the directives that select it.
func eachDataFile(t *testing.T, test func(t *testing.T, persistence []string)) {
	for name, persistence := range map[string][]string{"aof": durable, "rdb": {"--save", "3600 1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, persistence)
		})
	}
}

// damage flips a bit in the name of a key of tag, in the data file that a stopped node will load.
// It returns the file's path in the node's directory and its new content.
func (n *node) damage(tag string) (name, content string) {
	t := n.c.t
	t.Helper()
	incremental, _ := filepath.Glob(n.path("appendonlydir/*.incr.aof"))
	path := slices.Concat(incremental, []string{n.path("dump.rdb")})[0]
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	keys := n.c.acked[tag]
	at := bytes.Index(data, []byte(keys[len(keys)-10]))
	require.Positive(t, at, "%s lacks the key", path)
	data[at+len(tag)+2] ^= 0x40
	require.NoError(t, os.WriteFile(path, data, 0o644))
	name, err = filepath.Rel(n.dir, path)
	require.NoError(t, err)
	return name, string(data)
}

func TestDamagedNodeRecoversFromTheOtherCopy(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, mode []string) {
		eachDataFile(t, func(t *testing.T, persistence []string) {
			c, primaries, replicas := sixNodes(t, longTimeout, slices.Concat(mode, persistence)...)
			for _, step := range []struct {
				name             string
				end              func(...*node)
				tag              string
				damaged, healthy *node
			}{
				{"crashed replica", c.kill, c.tags[0], replicas[0], primaries[0]},
				{"crashed primary", c.kill, c.tags[0], primaries[0], replicas[0]},
				{"stopped replica", c.stop, c.tags[1], replicas[1], primaries[1]},
				{"stopped primary", c.stop, c.tags[2], primaries[2], replicas[2]},
			} {
				t.Log(step.name)
				n := step.damaged
				c.awaitSettled()
				c.awaitInSync()
				c.write()
				n.must("SAVE")
				step.end(n)
				name, content := n.damage(step.tag)
				n.launch()
				n.awaitReplicating(step.healthy)
				c.requireServing()
				assert.Regexp(t, "damaged.*"+filepath.Base(name), n.readFile("log"))
				assert.Equal(t, content, n.readFile("dump.rdb.replaced/"+name))

				// The node has written healthy files.
				n.awaitAOF()
				c.awaitInSync()
				c.stop(n)
				require.NoError(t, os.Remove(n.path("log")))
				n.start().awaitReplicating(step.healthy)
				assert.NotContains(t, n.readFile("log"), "damaged")
				assert.Equal(t, step.healthy.do("DBSIZE"), n.do("DBSIZE"))
			}
		})
	})
}

func TestDamagedFilesStayUntouchedWithoutAnotherCopy(t *testing.T) {
	t.Parallel()
	eachDataFile(t, func(t *testing.T, persistence []string) {
		c, nodes := threeNodes(t, persistence...)
		primary, alone := nodes[0], nodes[1]
		replica := c.addReplica(primary)
		c.write()
		primary.must("SAVE")
		c.stop(replica)
		c.kill(primary)
		name, content := primary.damage(c.tags[0])

		// The other copy is down, so the node waits for it. A shutdown does not save the empty data set.
		primary.launch()
		primary.requireRefusing(c.tags[0])
		c.stop(primary)
		require.Equal(t, content, primary.readFile(name))
		primary.launch()
		replica.start()
		primary.awaitReplicating(replica)
		c.requireServing()

		// A node that is alone in its shard exits.
		alone.must("SAVE")
		c.kill(alone)
		name, content = alone.damage(c.tags[1])
		alone.launch()
		assert.Equal(t, 1, alone.process.Code(patience))
		assert.Contains(t, alone.readFile("log"), filepath.Base(name))
		assert.Equal(t, content, alone.readFile(name))
	})
}
