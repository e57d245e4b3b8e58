//go:build integration

package availability

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// fillDisk limits the size of a primary's files, and writes until it refuses.
func fillDisk(c *cluster, tag string) {
	primary := c.primaryOf(tag)
	require.NoError(c.T, unix.Prlimit(primary.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1 << 20, Max: 1 << 20}, nil))
	c.Await("writes fail", func() bool { return primary.Do("SET", tag, strings.Repeat("x", 300<<10)) != "OK" })
}

func TestPrimaryWithAFullDiskHandsOver(t *testing.T) {
	t.Parallel()
	c, _, replicas := sixNodes(t, shortTimeout, "--appendonly", "yes")
	fillDisk(c, c.tags[0])
	assert.Equal(t, replicas[0].Addr(), c.primaryOf(c.tags[0]).Addr())
	assert.Empty(t, c.missing())
}

func TestCheckFailsWhenAPrimaryCannotPersist(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t, "--appendonly", "yes")
	fillDisk(c, c.tags[0])
	out := c.ToolFails("check", nodes[1].Addr())
	assert.Contains(t, out, nodes[0].Addr()+" refuses writes: MISCONF")
	assert.Contains(t, out, "Free or repair the disk")
}
