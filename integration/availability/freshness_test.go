package availability

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStaleReplicaDoesNotOverwriteItsPrimary(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(c *cluster, primary, replica *node){
		"primary first": func(c *cluster, primary, replica *node) { c.start(primary); c.outliveLeases(); c.start(replica) },
		"together":      func(c *cluster, primary, replica *node) { c.start(primary, replica) },
		"replica first": func(c *cluster, primary, replica *node) {
			c.start(replica)
			c.awaitSuspected(primary)
			c.outliveLeases()
			c.start(primary)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout, durable...)
			c.stop(replicas[0])
			c.write()
			c.kill(primaries[0])
			restart(c, primaries[0], replicas[0])
			replicas[0].awaitReplicating(primaries[0])
			c.requireServing()
		})
	}
}

func TestPrimaryThatRestartsEmptyOrBehindLosesToItsReplica(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	primaries[1].must("SAVE")
	c.write()
	for i, primary := range primaries[:2] {
		c.kill(primary)
		primary.start().awaitReplicating(replicas[i])
		c.requireServing()
	}
}

func TestRestartedPrimaryDoesNotWaitForItsDeadReplica(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, patience/8, durable...) // a wait of ten node timeouts fails
	c.kill(replicas[0])
	c.write()
	c.awaitSuspected(replicas[0])
	c.kill(primaries[0])
	c.start(primaries[0])
	c.requireServing()
}

func TestReplacedDataFileIsARestore(t *testing.T) {
	t.Parallel()
	for file, persistence := range map[string][]string{"dump.rdb": {"--save", "3600 1"}, "appendonlydir": durable} {
		for _, order := range []string{"replicas first", "primaries first", "together"} {
			t.Run(file+"/"+order, func(t *testing.T) {
				t.Parallel()
				c, primaries, replicas := sixNodes(t, shortTimeout, persistence...)
				for _, p := range primaries {
					p.must("SAVE")
					c.mustRun("cp", "-R", p.path(file), p.path("backup"))
					require.Equal(t, "1", text(send(p.addr(), []string{"FLUSHALL"}, []string{"WAIT", "1", "0"})[1]))
				}
				c.stop(map[string][]*node{"replicas first": replicas, "primaries first": primaries}[order]...)
				c.stop(c.running()...)
				for _, p := range primaries {
					require.NoError(t, os.RemoveAll(p.path(file)))
					require.NoError(t, os.Rename(p.path("backup"), p.path(file)))
				}
				c.start(c.nodes...)
				for i, r := range replicas {
					r.awaitReplicating(primaries[i])
				}
				c.requireServing()
			})
		}
	}
}
