//go:build integration

package availability

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// This file injects faults. Each of them also works on Redis.

// eachMode runs a parallel subtest in each consistency mode, and passes it the directives that select the mode.
func eachMode(t *testing.T, test func(t *testing.T, mode []string)) {
	for _, mode := range []string{"async", "strict"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			test(t, []string{"--cluster-consistency", mode})
		})
	}
}

// launchSlowly starts a node that sleeps after each key or command that it loads, and does not wait for the load.
func launchSlowly(n *proc.Node, perKey time.Duration) {
	usual := n.Directives
	n.Directives = append(usual[:len(usual):len(usual)], "--key-load-delay", strconv.FormatInt(perKey.Microseconds(), 10))
	n.Launch()
	n.Directives = usual
}

// finishLoading removes the delay of launchSlowly.
func finishLoading(n *proc.Node) {
	n.T.Helper()
	n.MustRetry("CONFIG", "SET", "key-load-delay", "0")
	n.AwaitInfo("loading", "0")
}

// breakReplication keeps a replica's link down without affecting the cluster bus.
func (c *cluster) breakReplication(n *proc.Node) {
	n.T.Helper()
	primary := n.Info("master_port")
	n.MustRetry("CONFIG", "SET", "cluster-identity-login", "no", "masteruser", "unknown", "masterauth", "wrong")
	n.MustRetry("CLIENT", "KILL", "TYPE", "master")
	c.AwaitAll("has lost its replica", func(other *proc.Node) bool {
		return strconv.Itoa(other.Port) != primary || other.Info("connected_slaves") == "0"
	})
}

func repairReplication(n *proc.Node) {
	n.MustRetry("CONFIG", "SET", "masteruser", "", "masterauth", "")
}

// snapshot copies a node's directory at one instant, as a volume snapshot does, and returns the copy.
func (c *cluster) snapshot(n *proc.Node) string {
	n.T.Helper()
	dir, err := os.MkdirTemp(c.Dir, "snapshot-")
	c.check(err)
	if n.Running() {
		n.Freeze()
		defer n.Signal(syscall.SIGCONT)
	}
	c.MustRun("cp", "-a", n.Dir+"/.", dir)
	c.check(os.RemoveAll(filepath.Join(dir, "log")))
	return dir
}

// restore replaces the content of a stopped node's directory, except for its log. The directory keeps its inode.
func (c *cluster) restore(n *proc.Node, snapshot string) {
	n.T.Helper()
	entries, err := os.ReadDir(n.Dir)
	c.check(err)
	for _, entry := range entries {
		if entry.Name() != "log" {
			c.check(os.RemoveAll(n.Path(entry.Name())))
		}
	}
	c.MustRun("cp", "-a", snapshot+"/.", n.Dir)
}

// startClone starts a process from a snapshot, in another directory and at another address. The cluster's
// helpers ignore it.
func (c *cluster) startClone(snapshot string) *proc.Node {
	c.T.Helper()
	clone := c.newNode()
	c.Nodes = c.Nodes[:len(c.Nodes)-1]
	c.restore(clone, snapshot)
	clone.Launch()
	clone.AwaitInfo("loading", "0")
	return clone
}

// partitionable is proc.Isolated for a test that calls cut. It gives each new node an address of its own,
// and prepares routing table 7, which discards packets. A blackhole route would make connect fail at once,
// and Redis would then retry without its source address.
func partitionable(t *testing.T) bool {
	if !proc.Isolated(t) {
		return false
	}
	const setup = `ip link add sink type veth peer name unused
		ip link set sink arp off up
		ip link set unused up
		echo 1 >/proc/sys/net/ipv4/conf/sink/route_localnet
		ip route add default dev sink table 7
		ip rule add pref 100 lookup local
		ip rule del pref 0`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", setup).CombinedOutput(); err != nil {
		t.Fatalf("cannot change the routing rules: %v %s", err, out)
	}
	ownAddresses = true
	return true
}

// cut drops all packets between n and each of the others until heal is called. The test's clients reach all nodes.
func (c *cluster) cut(n *proc.Node, others ...*proc.Node) (heal func()) {
	c.T.Helper()
	if !ownAddresses {
		c.T.Fatalf("cut needs a partitionable test")
	}
	rules := func(verb string) {
		var script []string
		for _, other := range others {
			if other != n {
				const rule = "ip rule %s pref 10 from %s to %s lookup 7"
				script = append(script, fmt.Sprintf(rule, verb, n.Host, other.Host), fmt.Sprintf(rule, verb, other.Host, n.Host))
			}
		}
		c.MustRun("sh", "-ec", strings.Join(script, "\n"))
	}
	rules("add")
	return func() { rules("del") }
}

// requireRefusing fails if n serves a key of tag within twice the duration of a lease. An election would take less.
func (c *cluster) requireRefusing(n *proc.Node, tag string) {
	n.T.Helper()
	proc.Throughout(c.nodeTimeout*5/2, func() {
		if reply := n.Do("EXISTS", "{"+tag+"}0"); !strings.HasPrefix(reply, "-") || !n.Running() {
			c.T.Fatalf("%s must run and refuse requests for {%s}, but replied %q\n%s", n.Addr(), tag, reply, c.Describe())
		}
	})
}
