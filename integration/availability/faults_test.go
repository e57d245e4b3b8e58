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
func (n *node) launchSlowly(perKey time.Duration) {
	usual := n.directives
	n.directives = append(usual[:len(usual):len(usual)], "--key-load-delay", strconv.FormatInt(perKey.Microseconds(), 10))
	n.launch()
	n.directives = usual
}

func (n *node) awaitLoading() {
	n.c.t.Helper()
	n.c.await(n.addr()+" is loading", func() bool { return n.info("loading") == "1" })
}

func (n *node) awaitLoaded() {
	n.c.t.Helper()
	n.c.await(n.addr()+" has loaded", func() bool { return n.info("loading") == "0" })
}

// finishLoading removes the delay of launchSlowly.
func (n *node) finishLoading() {
	n.c.t.Helper()
	n.must("CONFIG", "SET", "key-load-delay", "0")
	n.awaitLoaded()
}

// breakReplication keeps a replica's link down without affecting the cluster bus.
func (n *node) breakReplication() {
	n.c.t.Helper()
	primary := n.info("master_port")
	n.must("CONFIG", "SET", "masteruser", "unknown", "masterauth", "wrong")
	n.must("CLIENT", "KILL", "TYPE", "master")
	n.c.awaitAll("has lost its replica", func(other *node) bool {
		return strconv.Itoa(other.port) != primary || other.info("connected_slaves") == "0"
	})
}

func (n *node) repairReplication() { n.must("CONFIG", "SET", "masteruser", "", "masterauth", "") }

// snapshot copies a node's directory at one instant, as a volume snapshot does, and returns the copy.
func (n *node) snapshot() string {
	n.c.t.Helper()
	dir, err := os.MkdirTemp(n.c.dir, "snapshot-")
	n.c.check(err)
	if n.running() {
		n.process.Freeze()
		defer n.process.Signal(syscall.SIGCONT)
	}
	n.c.mustRun("cp", "-a", n.dir+"/.", dir)
	n.c.check(os.RemoveAll(filepath.Join(dir, "log")))
	return dir
}

// restore replaces the content of a stopped node's directory, except for its log. The directory keeps its inode.
func (n *node) restore(snapshot string) {
	n.c.t.Helper()
	entries, err := os.ReadDir(n.dir)
	n.c.check(err)
	for _, entry := range entries {
		if entry.Name() != "log" {
			n.c.check(os.RemoveAll(n.path(entry.Name())))
		}
	}
	n.c.mustRun("cp", "-a", snapshot+"/.", n.dir)
}

// startClone starts a process from a snapshot, in another directory and at another address. The cluster's
// helpers ignore it.
func (c *cluster) startClone(snapshot string) *node {
	c.t.Helper()
	clone := c.newNode()
	c.nodes = c.nodes[:len(c.nodes)-1]
	clone.restore(snapshot)
	clone.launch()
	clone.awaitLoaded()
	return clone
}

// slowDisks delays every fsync of the nodes until undo is called or they exit. It needs strace.
func (c *cluster) slowDisks(delay time.Duration, nodes ...*node) (undo func()) {
	c.t.Helper()
	var tracers []*proc.Process
	for _, n := range nodes {
		tracer := proc.Prepare(c.t, "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(n.process.PID()), "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()))
		tracer.Start()
		tracers = append(tracers, tracer)
	}
	for _, tracer := range tracers {
		c.await("strace attaches", func() bool { return strings.Contains(tracer.Out.String(), " attached") })
	}
	return func() {
		for _, tracer := range tracers {
			tracer.Signal(syscall.SIGTERM)
			c.await("strace detaches", tracer.HasEnded)
		}
	}
}

func requireStrace(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "strace", "-o", os.DevNull, "true").CombinedOutput(); err != nil {
		t.Skipf("cannot run strace: %v %s", err, out)
	}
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
func (c *cluster) cut(n *node, others ...*node) (heal func()) {
	c.t.Helper()
	if !ownAddresses {
		c.fatalf("cut needs a partitionable test")
	}
	rules := func(verb string) {
		var script []string
		for _, other := range others {
			if other != n {
				const rule = "ip rule %s pref 10 from %s to %s lookup 7"
				script = append(script, fmt.Sprintf(rule, verb, n.ip, other.ip), fmt.Sprintf(rule, verb, other.ip, n.ip))
			}
		}
		c.mustRun("sh", "-ec", strings.Join(script, "\n"))
	}
	rules("add")
	return func() { rules("del") }
}

// requireRefusing fails if n serves a key of tag within twice the duration of a lease. An election would take less.
func (n *node) requireRefusing(tag string) {
	n.c.t.Helper()
	for end := time.Now().Add(n.c.nodeTimeout * 5 / 2); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if reply := n.do("EXISTS", "{"+tag+"}0"); !strings.HasPrefix(reply, "-") || !n.running() {
			n.c.fatalf("%s must run and refuse requests for {%s}, but replied %q\n%s", n.addr(), tag, reply, n.c.describe())
		}
	}
}
