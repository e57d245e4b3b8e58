//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestEmptyPrimaryDoesNotEmptyItsReplica: a primary that is killed and comes back at once, long
// before its node timeout, without its data (and in the second case without its identity), must
// neither serve emptiness nor give it to its replica, which has the data (PROTOCOL H5).
func TestEmptyPrimaryDoesNotEmptyItsReplica(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		lose []string
	}{{"data lost", []string{"dump.rdb"}}, {"data and state lost", []string{"dump.rdb", "nodes.conf"}}} {
		t.Run(c.name, func(t *testing.T) {
			g := newGrid(t, 6, "--cluster-node-timeout", "2000", "--save", "")
			g.formOurs(1)
			victim := g.Nodes[0]
			heir := g.ReplicaOf(victim)
			key := ownedKey(t, victim)
			require.Equal(t, "OK", victim.Do("SET", key, "precious"))
			heir.AwaitCaughtUp(victim)

			victim.Kill()
			for _, name := range c.lose {
				_ = os.Remove(filepath.Join(victim.Dir, name)) // there may have been no snapshot
			}
			victim.Start()
			heir.Await("leads with the data", func() bool {
				return heir.Info("role") == "master" && heir.Do("GET", key) == "precious"
			})
			assert.Equal(t, "1", heir.Do("DBSIZE"))
			if len(c.lose) == 1 { // it still knows who it is, and returns as a replica
				victim.Await("is a replica with the data", func() bool {
					return victim.Info("master_port") == strconv.Itoa(heir.Port) && victim.Do("DBSIZE") == "1"
				})
			}
		})
	}
}
