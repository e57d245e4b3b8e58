//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

type faultKind string

const (
	down        faultKind = "down"
	paused      faultKind = "pause"
	partitioned faultKind = "partition"
	slowDisk    faultKind = "slow disk"
	hungDisk    faultKind = "hung disk"
	fullDisk    faultKind = "full disk"
	lagging     faultKind = "lag"
	joining     faultKind = "joining"
	slowLoad    faultKind = "slow load"
	brokenLink  faultKind = "broken link"
	slowLink    faultKind = "slow link"
	silentLinks faultKind = "silent links"
	handingOver faultKind = "handover"
)

// fault is a time during which one node was impaired.
type fault struct {
	interval
	kind      faultKind
	node      *node
	tolerated bool   // the shard was complete and had no other fault when this one began
	undo      func() // may be nil
}

func (f *fault) active() bool { return f.to.Equal(never) }

func (w *world) activeFaults() []*fault {
	return slices.DeleteFunc(slices.Clone(w.faults), func(f *fault) bool { return !f.active() })
}

func (w *world) has(n *node, kind faultKind) bool {
	return slices.ContainsFunc(w.faults, func(f *fault) bool { return f.active() && f.node == n && f.kind == kind })
}

func (w *world) unimpaired(n *node) bool {
	return !slices.ContainsFunc(w.faults, func(f *fault) bool { return f.active() && f.node == n })
}

// disturbed reports whether the node has had a fault in this round.
func (r *round) disturbed(n *node) bool {
	return slices.ContainsFunc(r.faults, func(f *fault) bool { return f.node == n })
}

func (w *world) begin(kind faultKind, n *node, c *census) *fault {
	f := &fault{interval: interval{time.Now(), never}, kind: kind, node: n}
	group := w.groups[max(n.shard, 0)]
	f.tolerated = len(group) > 1 && c.complete(group) && all(group, w.unimpaired)
	for _, earlier := range w.faults {
		earlier.tolerated = earlier.tolerated && !slices.Contains(group, earlier.node)
	}
	w.faults = append(w.faults, f)
	w.markAffected()
	return f
}

// end ends the node's faults of the given kinds. A hung disk ends with a pause, because it can also keep the node from answering,
// and with a slow disk, because both use the one tracer that a process can have.
func (w *world) end(n *node, kinds ...faultKind) {
	if slices.Contains(kinds, paused) || slices.Contains(kinds, slowDisk) {
		kinds = append(kinds, hungDisk)
	}
	for _, f := range w.activeFaults() {
		if f.node == n && slices.Contains(kinds, f.kind) {
			if f.undo != nil {
				f.undo()
			}
			f.to = time.Now()
			w.log(fmt.Sprintf("%s: end of %s", n, f.kind))
		}
	}
}

// takeDown records what the running ones among nodes hold before and after exit. That must end their processes, and report
// whether they have saved or passed on their data.
func (w *world) takeDown(event string, nodes []*node, exit func(*census, []*node) (lossless bool)) {
	nodes = filter(nodes, (*node).Running)
	c := w.takeCensus()
	w.log(fmt.Sprint(event, " ", nodes))
	for _, n := range nodes {
		w.begin(down, n, c)
	}
	lossless := exit(c, nodes)
	for _, n := range nodes {
		w.end(n, paused, slowDisk, fullDisk, slowLoad, brokenLink)
		c.of[n].crashed, c.of[n].files = !lossless, w.copyFiles(n)
	}
	w.record(c)
}

func (w *world) kill(nodes []*node) {
	for _, n := range nodes {
		n.Signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		w.end(n, slowDisk) // strace would delay the exit
	}
	w.cluster.Kill(processes(nodes)...)
}

func (w *world) crash(nodes ...*node) {
	w.takeDown("crash", nodes, func(_ *census, nodes []*node) bool {
		w.kill(nodes)
		return false
	})
}

// shutdownTimeout is in proportion to the node timeout.
const shutdownTimeout = 2 * time.Second

// stop shuts nodes down cleanly. Without files that loses nothing only if one node stops, and the rest of its shard has the data or
// can receive it in time.
func (w *world) stop(nodes ...*node) {
	for _, n := range nodes {
		w.end(n, paused, fullDisk) // a node that cannot save refuses to stop
	}
	first := len(w.faults) == 0
	w.takeDown("stop", nodes, func(c *census, nodes []*node) bool {
		began := time.Now()
		for _, n := range nodes {
			n.Signal(syscall.SIGTERM)
		}
		w.within(w.recoveryLimit(), fmt.Sprint(nodes, " exit"), func() bool { return all(nodes, (*node).HasEnded) })
		for _, n := range nodes {
			n.AwaitExit()
			c.of[n].left = c.of[n].replica
		}
		if w.disk != noFiles || len(nodes) != 1 || nodes[0].shard < 0 {
			return w.disk != noFiles
		}
		h, others := c.of[nodes[0]], except(w.groups[nodes[0].shard], nodes[0])
		fed := h.serving && h.feeds == len(others) && all(others, w.unimpaired) && time.Since(began) < shutdownTimeout
		return len(others) > 0 && (first || fed)
	})
}

// start starts those nodes that are down, and does not wait for their data to load.
func (w *world) start(nodes ...*node) {
	nodes = filter(nodes, func(n *node) bool { return w.has(n, down) })
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		// The port opens before the node is initialized, and a login can wait for a quorum.
		initialized := regexp.MustCompile(fmt.Sprintf(`\n%d:.* Server initialized`, n.PID()))
		n.Await("startup", func() bool { return n.HasEnded() || initialized.MatchString(w.logOf(n)) })
		w.end(n, down)
		if w.has(n, joining) {
			w.addToCluster(n)
		}
	}
}

// loadDelay is the key-load-delay of a slow load, in microseconds.
const loadDelay = "100000"

// startSlowly starts a node that is down, with a slowLoad fault.
func (w *world) startSlowly(n *node) {
	tolerated := slices.ContainsFunc(w.activeFaults(), func(f *fault) bool { return f.node == n && f.tolerated })
	w.beginSetting(slowLoad, n, "key-load-delay", "0").tolerated = tolerated // a restart must cost no more than staying down
	usual := n.Directives
	n.Directives = proc.Words(usual, "--key-load-delay", loadDelay)
	w.start(n)
	n.Directives = usual
}

// beginSetting begins a fault that ends by setting a directive to its usual value.
func (w *world) beginSetting(kind faultKind, n *node, directive, usual string) *fault {
	f := w.begin(kind, n, w.takeCensus())
	w.log(fmt.Sprint(n, ": ", kind))
	f.undo = func() {
		w.end(n, paused)
		if n.Running() {
			n.MustRetry("CONFIG", "SET", directive, usual)
		}
	}
	return f
}

func (w *world) pause(n *node) {
	w.end(n, slowDisk) // Freeze does not recognize a traced process as stopped
	c := w.takeCensus()
	w.log("pause " + n.name)
	w.begin(paused, n, c).undo = func() {
		n.Signal(syscall.SIGCONT)
		n.paused.Store(false)
	}
	n.paused.Store(true)
	n.Freeze()
	c.of[n].paused = true
	w.record(c)
}

// partition separates nodes from the rest. REQUIRES: there is no partition.
func (w *world) partition(nodes ...*node) (heal func()) {
	c := w.takeCensus()
	w.log(fmt.Sprint("partition ", nodes))
	for _, n := range nodes {
		w.begin(partitioned, n, c)
		c.of[n].isolated = true
	}
	w.network.Isolate(processes(nodes)...)
	w.record(c)
	return func() {
		c := w.takeCensus()
		w.network.Heal()
		w.record(c)
		for _, n := range nodes {
			w.end(n, partitioned)
		}
	}
}

// breakLink keeps a node from logging in to its primary. The cluster bus is not affected.
func (w *world) breakLink(n *node) {
	f := w.beginSetting(brokenLink, n, "masteruser", "")
	broken, usual := []string{"masteruser", "retired", "cluster-identity-login", "no"}, []string{"cluster-identity-login", "yes"}
	if !w.passwords { // a node logs in only if it has a password
		broken, usual = append(broken, "masterauth", "outdated"), append(usual, "masterauth", "")
	}
	n.MustRetry("CONFIG", "SET", broken)
	restoreUser := f.undo
	f.undo = func() {
		restoreUser()
		if n.Running() {
			n.MustRetry("CONFIG", "SET", usual)
		}
	}
	n.MustRetry("CLIENT", "KILL", "TYPE", "master")
}

// burst writes more to a shard than its replication backlog holds, if the shard serves.
func (w *world) burst(shard int) {
	if primary := w.primaryOf(w.lanes[shard]); primary != nil {
		w.log(fmt.Sprint("burst on ", primary, ": ", proc.Text(primary.ask(w.ballast(shard)...)[0])))
	}
}

func (w *world) ballast(shard int) [][]string {
	return slices.Repeat([][]string{{"SET", w.lanes[shard].tag + "ballast", strings.Repeat("x", 64<<10)}}, 40)
}

// overflowBacklog is a burst without a tail on disk. It waits until the shard serves, and fails the test if it does not.
func (w *world) overflowBacklog(shard int) {
	w.burstWithoutATail(w.awaitPrimary(w.lanes[shard]), shard)
}

// overflowBacklogIfServing is overflowBacklog for random rounds, in which another fault can keep the shard down.
func (w *world) overflowBacklogIfServing(shard int) {
	// In strict mode, a probe can time out while the primary removes the replica that it has just lost.
	for range 4 {
		if primary := w.primaryOf(w.lanes[shard]); primary != nil {
			w.burstWithoutATail(primary, shard)
			return
		}
	}
	w.log(fmt.Sprint("no burst, because shard ", shard, " does not serve"))
}

func (w *world) burstWithoutATail(primary *node, shard int) {
	burst := slices.Concat([][]string{{"CONFIG", "SET", "repl-tail", "no"}}, w.ballast(shard), [][]string{{"CONFIG", "SET", "repl-tail", "yes"}})
	w.log(fmt.Sprint("burst without a tail on ", primary, ": ", proc.Text(primary.ask(burst...)[40])))
}

// syncSlowly forces a replica into a full sync, with a slowLoad fault.
func (w *world) syncSlowly(n *node) { w.syncSlowlyAfter(w.overflowBacklog, n) }

func (w *world) syncSlowlyAfter(overflow func(shard int), n *node) {
	w.beginSetting(slowLoad, n, "key-load-delay", "0")
	n.MustRetry("CONFIG", "SET", "key-load-delay", loadDelay)
	w.breakLink(n)
	overflow(n.shard)
	w.end(n, brokenLink)
}

// handOver asks a replica to take over, and does not wait for the result.
func (w *world) handOver(n *node) {
	c := w.takeCensus()
	for _, member := range w.groups[n.shard] {
		w.begin(handingOver, member, c).to = time.Now()
	}
	w.command(n, "CLUSTER", "FAILOVER")
}

// command sends a command that may fail because of other faults.
func (w *world) command(n *node, words ...string) resp.Value {
	reply := n.ask(words)[0]
	w.log(fmt.Sprint(n, " ", words, ": ", proc.Text(reply)))
	return reply
}

func shuffled(r *rand.Rand, nodes []*node) []*node {
	nodes = slices.Clone(nodes)
	r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}
