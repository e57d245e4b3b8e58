// Package share lets tests that inject no fault use one cluster in turn.
package share

import (
	"slices"
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

// Run runs a subtest on c, whose nodes must be primaries, and then deletes all keys. While it runs, the cluster, its nodes and the
// other given nodes report failures to the subtest. The subtest must not be parallel, and must restore any setting that it changes.
func Run(t *testing.T, c *proc.Cluster, name string, test func(*testing.T), others ...*proc.Node) {
	bind := func(to *testing.T) {
		c.T = to
		for _, n := range slices.Concat(others, c.Nodes) {
			n.T = to
		}
	}
	t.Run(name, func(t *testing.T) {
		bind(t)
		test(t)
	})
	bind(t)
	for _, n := range c.Nodes {
		n.MustRetry("FLUSHALL")
	}
}
