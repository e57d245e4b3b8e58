//go:build integration

package datatypes

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// Redis must load an AOF of commands, and give the same digests.
func TestRedisAgrees(t *testing.T) {
	t.Parallel()
	for _, program := range proc.Peers(t, "redis-server") {
		peer := proc.PeerOf(program)
		if !strings.HasPrefix(peer, "redis") {
			continue
		}
		t.Run(peer, func(t *testing.T) {
			all := slices.DeleteFunc(instances(), func(in instance) bool { return in.module })
			n := fill(proc.NewNode(t, directives...).Start(), all)
			want := states(n, all)
			rewriteAOF(n, "no")
			n.Stop()

			redis := proc.NewNodeOf(t, program, append(directives, "--appendonly", "yes")...).In(n.Dir).Start()
			for _, in := range all {
				if in.noRedisDigest {
					require.Equal(t, want[in.key].fingerprint, fingerprint(parse(redis, in.key)), in.key)
					continue
				}
				got := in.state(redis, in.key)
				if in.otherRedisDigest {
					got.digest = want[in.key].digest
				}
				require.Equal(t, want[in.key], got, in.key)
			}
		})
	}
}
