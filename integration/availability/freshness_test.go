//go:build integration

package availability

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestStaleReplicaDoesNotOverwriteItsPrimary(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(c *cluster, primary, replica *proc.Node){
		"primary first": func(c *cluster, primary, replica *proc.Node) { c.Start(primary); c.outliveLeases(); c.Start(replica) },
		"together":      func(c *cluster, primary, replica *proc.Node) { c.Start(primary, replica) },
		"replica first": func(c *cluster, primary, replica *proc.Node) {
			c.Start(replica)
			c.AwaitSuspected(primary)
			c.outliveLeases()
			c.Start(primary)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, durable...)
			c.Stop(replicas[0])
			c.write()
			c.Kill(primaries[0])
			restart(c, primaries[0], replicas[0])
			c.AwaitReplicating(replicas[0], primaries[0])
			c.requireServing()
		})
	}
}

func TestPrimaryThatRestartsEmptyOrBehindLosesToItsReplica(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	primaries[1].MustRetry("SAVE")
	c.write()
	for i, primary := range primaries[:2] {
		c.Kill(primary)
		c.AwaitReplicating(primary.Start(), replicas[i])
		c.requireServing()
	}
}

func TestRestartedPrimaryDoesNotWaitForItsDeadReplica(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, proc.Patience/8, durable...) // a wait of ten node timeouts fails
	c.Kill(replicas[0])
	c.write()
	c.AwaitSuspected(replicas[0])
	c.Kill(primaries[0])
	c.Start(primaries[0])
	c.requireServing()
}

func TestReplacedDataFileIsARestore(t *testing.T) {
	t.Parallel()
	for file, persistence := range map[string][]string{"dump.rdb": {"--save", "3600 1", "--appendonly", "no"}, "appendonlydir": durable} {
		for _, order := range []string{"replicas first", "primaries first", "together"} {
			t.Run(file+"/"+order, func(t *testing.T) {
				t.Parallel()
				c, primaries, replicas := sixNodes(t, shortTimeout, persistence...)
				for _, p := range primaries {
					p.MustRetry("SAVE")
					c.MustRun("cp", "-R", p.Path(file), p.Path("backup"))
					require.Equal(t, "1", proc.Text(p.Send([]string{"FLUSHALL"}, []string{"WAIT", "1", "0"})[1]))
				}
				c.Stop(map[string][]*proc.Node{"replicas first": replicas, "primaries first": primaries}[order]...)
				c.Stop(c.Running()...)
				for _, p := range primaries {
					require.NoError(t, os.RemoveAll(p.Path(file)))
					require.NoError(t, os.Rename(p.Path("backup"), p.Path(file)))
				}
				c.Start(c.Nodes...)
				for i, r := range replicas {
					c.AwaitReplicating(r, primaries[i])
				}
				c.requireServing()
			})
		}
	}
}
