//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

type faultKind string

const (
	down        faultKind = "down"
	paused      faultKind = "pause"
	partitioned faultKind = "partition"
	slowDisk    faultKind = "slow disk"
	slowLoad    faultKind = "slow load"
	brokenLink  faultKind = "broken link"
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
	f.tolerated = c.complete(group) && all(group, w.unimpaired)
	for _, earlier := range w.faults {
		earlier.tolerated = earlier.tolerated && !slices.Contains(group, earlier.node)
	}
	w.faults = append(w.faults, f)
	w.markAffected()
	return f
}

// end ends the node's faults of the given kinds.
func (w *world) end(n *node, kinds ...faultKind) {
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

// takeDown records what the running ones among nodes hold before and after exit, which must end their processes.
func (w *world) takeDown(event string, lossless bool, nodes []*node, exit func([]*node)) {
	nodes = filter(nodes, (*node).Running)
	c := w.takeCensus()
	w.log(fmt.Sprint(event, " ", nodes))
	for _, n := range nodes {
		w.begin(down, n, c)
	}
	exit(nodes)
	for _, n := range nodes {
		w.end(n, paused, slowDisk, slowLoad, brokenLink)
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

func (w *world) crash(nodes ...*node) { w.takeDown("crash", false, nodes, w.kill) }

// stop shuts nodes down cleanly.
func (w *world) stop(nodes ...*node) {
	for _, n := range nodes {
		w.end(n, paused)
	}
	handsOver := len(nodes) == 1 && len(w.faults) == 0
	w.takeDown("stop", w.disk != noFiles || handsOver, nodes, func(nodes []*node) {
		for _, n := range nodes {
			n.Signal(syscall.SIGTERM)
		}
		w.within(w.recoveryLimit(), fmt.Sprint(nodes, " exit"), func() bool { return all(nodes, (*node).HasEnded) })
		for _, n := range nodes {
			n.AwaitExit()
		}
	})
}

// cutPower crashes the nodes, and keeps only the fraction keep of what each AOF had not synced.
// The disks hang shortly before, so the test knows which bytes cannot have been synced.
func (w *world) cutPower(keep func(*node) float64, nodes ...*node) {
	nodes = filter(nodes, (*node).Running)
	synced := map[*node]map[string]int64{}
	if w.disk.hasAOF() {
		writing := filter(nodes, (*node).responsive)
		w.slowDisks(proc.Forever, writing...)
		for _, n := range writing {
			synced[n] = aofSizes(n)
		}
		time.Sleep(200 * time.Millisecond) // the clients write the tails
	}
	w.takeDown("power failure", false, nodes, func(nodes []*node) {
		w.kill(nodes)
		for _, n := range nodes {
			for file, size := range aofSizes(n) {
				if floor, ok := synced[n][file]; ok && size > floor {
					lost := int64(float64(size-floor) * (1 - keep(n)))
					require.NoError(w.t, os.Truncate(file, size-lost))
					w.log(fmt.Sprintf("%s loses %d bytes of its AOF", n, lost))
				}
			}
			// In another directory, as after a reboot, the file lock does not prove that the previous process has ended.
			dir := w.newDir(n.name)
			entries, err := os.ReadDir(n.Dir)
			require.NoError(w.t, err)
			for _, entry := range entries {
				require.NoError(w.t, os.Rename(n.Path(entry.Name()), filepath.Join(dir, entry.Name())))
			}
			n.Dir = dir
		}
	})
}

func aofSizes(n *node) map[string]int64 {
	sizes := map[string]int64{}
	files, _ := filepath.Glob(n.Path("appendonlydir/*.incr.aof")) // the pattern is valid
	for _, file := range files {
		if info, err := os.Stat(file); err == nil { // a rewrite may have deleted it
			sizes[file] = info.Size()
		}
	}
	return sizes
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
		if w.end(n, paused); n.Running() {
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

// slowDisks delays each fsync of the nodes. Their faults end together.
func (w *world) slowDisks(delay time.Duration, nodes ...*node) {
	c := w.takeCensus()
	var undo func()
	for _, n := range nodes {
		w.end(n, slowDisk)
		w.begin(slowDisk, n, c).undo = func() { undo() }
	}
	w.log(fmt.Sprint("each fsync takes ", delay, " on ", nodes))
	undo = proc.SlowDisks(delay, processes(nodes)...)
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
		if restoreUser(); n.Running() {
			n.MustRetry("CONFIG", "SET", usual)
		}
	}
	n.MustRetry("CLIENT", "KILL", "TYPE", "master")
}

// overflowBacklog writes more to a shard than its replication backlog holds, without a tail on disk, if the shard serves.
func (w *world) overflowBacklog(shard int) {
	if primary := w.primaryOf(w.lanes[shard]); primary != nil {
		write := []string{"SET", w.lanes[shard].tag + "ballast", strings.Repeat("x", 64<<10)}
		burst := slices.Concat([][]string{{"CONFIG", "SET", "repl-tail", "no"}}, slices.Repeat([][]string{write}, 40), [][]string{{"CONFIG", "SET", "repl-tail", "yes"}})
		w.log(fmt.Sprint("burst on ", primary, ": ", proc.Text(primary.ask(burst...)[40])))
	}
}

// syncSlowly forces a replica into a full sync, with a slowLoad fault.
func (w *world) syncSlowly(n *node) {
	w.beginSetting(slowLoad, n, "key-load-delay", "0")
	n.MustRetry("CONFIG", "SET", "key-load-delay", loadDelay)
	w.breakLink(n)
	w.overflowBacklog(n.shard)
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
func (w *world) command(n *node, words ...string) {
	w.log(fmt.Sprint(n, " ", words, ": ", proc.Text(n.ask(words)[0])))
}

func shuffled(r *rand.Rand, nodes []*node) []*node {
	nodes = slices.Clone(nodes)
	r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}
