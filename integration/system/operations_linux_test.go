//go:build integration

package system

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// operation is a fault or an operator's action. Other operations run between start and end, so both must accept any state of the cluster.
type operation struct {
	weight  int
	applies func(setup) bool // nil for every setup
	start   starter
}

type starter func(*world, *rand.Rand) (end func())

var operations = []operation{
	{4, nil, onNode(anyRole, func(w *world, _ *rand.Rand, n *node) { w.crash(n) }, down)},
	{4, nil, onNode(anyRole, func(w *world, _ *rand.Rand, n *node) { w.stop(n) }, down)},
	{2, nil, onNode(anyRole, crashLoop, down)},
	{2, nil, onNode(anyRole, func(w *world, _ *rand.Rand, n *node) { w.crash(n); w.startSlowly(n) }, slowLoad)},
	{3, nil, onNode(anyRole, func(w *world, _ *rand.Rand, n *node) { w.pause(n) }, paused)},
	{2, nil, onNode(anyRole, func(w *world, r *rand.Rand, n *node) { w.slowDisks(w.timeout/oneOf[time.Duration](r, 5, 20), n) }, slowDisk)},
	{4, nil, onNode(runsThisBuild, func(w *world, _ *rand.Rand, n *node) { w.hangDisk(n) }, hungDisk)},
	{6, nil, stopIfSafe},
	{2, nil, onNode(isReplica, func(w *world, _ *rand.Rand, n *node) { w.breakLink(n) }, brokenLink)},
	{2, nil, onNode(isReplica, func(w *world, _ *rand.Rand, n *node) { w.syncSlowlyAfter(w.overflowBacklogIfServing, n) }, slowLoad)},
	{4, nil, onNode(isReplica, func(w *world, _ *rand.Rand, n *node) { w.handOver(n) }, handingOver)},
	// With appendfsync always, a node exits when a write fails, as Redis does.
	{2, func(s setup) bool { return s.disk == snapshots || s.disk == aofEverysec }, onNode(anyRole, func(w *world, _ *rand.Rand, n *node) { w.fillDisk(n) }, fullDisk)},
	{3, nil, onNode(isReplica, func(w *world, _ *rand.Rand, n *node) { w.breakLink(n); w.burst(n.shard) }, brokenLink)},
	{16, func(s setup) bool { return s.replicas > 0 }, failAtAChange},
	// A self-forming node joins by itself, and a blank one does not know a password that was changed through the endpoint.
	{5, func(s setup) bool { return s.replicas > 0 && !s.selfForming && !(s.passwords && s.endpoint) }, removeAndAddAgain},
	{3, func(s setup) bool { return !s.caches }, churnCache},
	{10, func(s setup) bool { return s.caches }, evictFromCacheDatabase},
	{2, func(s setup) bool { return s.compact }, writeDocuments},
	{2, nil, runLongCommands},
	{7, nil, outage},
	{6, func(s setup) bool { return s.proxied }, partition},
	{4, setup.canSlowLinks, onNode(isReplica, func(w *world, r *rand.Rand, n *node) { w.slowLinks(w.drawLatency(r), n) }, slowLink)},
	{12, setup.canSlowLinks, failAheadOfReplicas},
	{3, func(s setup) bool { return s.disk != noFiles }, save},
	{4, func(s setup) bool { return s.shards > 1 }, reshard},
	{2, nil, takeBackup},
	{2, nil, changeKeyGroups},
	{3, func(s setup) bool { return s.passwords }, changePassword},
}

func drawOperation(s setup, r *rand.Rand) *operation {
	var choices []*operation
	for _, o := range operations {
		if o.applies == nil || o.applies(s) {
			choices = append(choices, slices.Repeat([]*operation{&o}, o.weight)...)
		}
	}
	return oneOf(r, choices...)
}

func nothing() {}

func anyRole(*node) bool { return true }

func runsThisBuild(n *node) bool { return n.Program == proc.Binary() }

func isReplica(n *node) bool {
	return n.shard >= 0 && proc.Field(proc.Text(n.ask([]string{"INFO", "replication"})[0]), "role") == "slave"
}

// pick returns a responsive node, or nil. It prefers the first shard, so that faults meet there.
func (w *world) pick(r *rand.Rand, suits func(*node) bool) *node {
	for _, n := range shuffled(r, slices.Concat(w.nodes, slices.Repeat(w.groups[0], 3))) {
		if n.responsive() && suits(n) {
			return n
		}
	}
	return nil
}

// onNode makes an operation that gives one node a fault of the given kind.
func onNode(suits func(*node) bool, begin func(*world, *rand.Rand, *node), kind faultKind) starter {
	return func(w *world, r *rand.Rand) func() {
		n := w.pick(r, suits)
		if n == nil {
			return nothing
		}
		begin(w, r, n)
		if kind == down {
			return func() { w.start(n) }
		}
		return func() { w.end(n, kind) }
	}
}

func crashLoop(w *world, r *rand.Rand, n *node) {
	for range 1 + r.IntN(3) {
		w.crash(n)
		w.start(n)
		w.wait(oneOf(r, 0.03, 0.2, 0.5))
	}
}

// outage takes down the first shard or all nodes, and starts them in any order. One may stay down until the operation ends.
func outage(w *world, r *rand.Rand) func() {
	victims := w.nodes
	if r.IntN(3) == 0 {
		victims = w.groups[0]
	}
	if w.disk == snapshots && r.IntN(2) == 0 {
		save(w, r)
	}
	switch r.IntN(5) {
	case 0:
		w.crash(victims...)
	case 1:
		w.stop(victims...)
	case 2:
		for _, n := range shuffled(r, victims) {
			[]func(...*node){w.crash, w.stop}[r.IntN(2)](n)
			w.wait(oneOf(r, 0, 0, 0.3, 1.3))
		}
	default:
		w.cutPower(func(*node) powerLoss { return drawPowerLoss(r) }, func() {
			if r.IntN(2) == 0 {
				save(w, r)
			}
		}, victims...)
	}
	gaps := []float64{0, 0, 0, 0.1, 0.3, 2.5}[:oneOf(r, 1, 5, 6)]
	for _, n := range shuffled(r, victims)[r.IntN(2):] {
		w.wait(oneOf(r, gaps...))
		w.start(n)
	}
	return func() { w.start(victims...) }
}

func drawPowerLoss(r *rand.Rand) powerLoss {
	return powerLoss{oneOf(r, 0, r.Float64()), r.IntN(2) == 0}
}

func partition(w *world, r *rand.Rand) func() {
	first := w.pick(r, anyRole)
	if first == nil || slices.ContainsFunc(w.nodes, func(n *node) bool { return w.has(n, partitioned) }) {
		return nothing
	}
	return w.partition(append(shuffled(r, except(w.nodes, first))[:r.IntN(len(w.nodes)/2)], first)...)
}

// save stands in for save points and automatic rewrites, which a short test does not reach.
func save(w *world, r *rand.Rand) func() {
	for _, n := range filter(shuffled(r, w.nodes)[len(w.nodes)/3:], (*node).responsive) {
		if w.disk != noFiles {
			w.save(n)
			w.wait(0.05)
		}
	}
	return nothing
}

func (w *world) save(n *node) resp.Value {
	if w.disk.hasAOF() {
		return w.command(n, "BGREWRITEAOF")
	}
	return w.command(n, "BGSAVE")
}

// reshard starts to move a lane to or from the first shard.
func reshard(w *world, r *rand.Rand) func() {
	l := oneOf(r, w.movableLanes()...)
	source, shard := w.primaryOf(l), 0
	if source != nil && source.shard == 0 {
		shard = 1 + r.IntN(w.shards-1)
	}
	w.moveLane(l, source, shard)
	return nothing
}

// moveLane starts to move a lane from source, which may be nil, to a shard.
func (w *world) moveLane(l *lane, source *node, shard int) {
	if target := w.primaryOf(w.lanes[shard]); source != nil && target != nil {
		l.shards = append(l.shards, shard)
		affect(w.movableLanes()...)
		w.log(fmt.Sprint("move ", l.tag, " to ", target))
		w.command(source, proc.Words("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", l.slot(), l.slot(), "NODE", target.ID)...)
	}
}

type takenBackup struct {
	tool   *proc.Process
	dir    string
	format backupFormat
	began  time.Time
}

func takeBackup(w *world, r *rand.Rand) func() {
	if entry := w.pick(r, anyRole); entry != nil {
		choice := r.IntN(12)
		format, flags := w.newBackupFormat(choice&1 != 0, choice&2 != 0)
		flags = append(flags, fmt.Sprint("--from-replicas=", choice < 4))
		b := &takenBackup{dir: w.newDir("backup"), format: format, began: time.Now()}
		w.log(fmt.Sprint("backup through ", entry, " ", flags))
		b.tool = proc.Prepare(w.t, append(w.tool("backup", entry.announced, b.dir, "--wait", "10s"), flags...)...)
		b.tool.Start()
		w.backups = append(w.backups, b)
	}
	return nothing
}

// changePassword rotates the password with which the nodes log in to each other.
func changePassword(w *world, r *rand.Rand) func() {
	password := fmt.Sprint("p", r.Uint32())
	steps := [][]string{{"ACL", "SETUSER", "default", ">" + password}, {"CONFIG", "SET", "masterauth", password}, {"CONFIG", "SET", "requirepass", password}}
	if w.endpoint {
		// The change is shared. It is safe to give up at any step, for example without a quorum.
		for entry := w.pick(r, anyRole); entry != nil && len(steps) > 0; steps = steps[1:] {
			reply := proc.Send(entry.entry, entry.Client, steps[0])[0]
			w.log(fmt.Sprint("endpoint of ", entry, " ", steps[0], ": ", proc.Text(reply)))
			if reply.Err() != nil {
				if len(w.faults) == 0 {
					w.fail("a healthy cluster refuses a password change")
				}
				break
			}
		}
		return nothing
	}
	w.log("change the password on each node")
	for _, step := range steps {
		for _, n := range filter(w.nodes, (*node).Running) {
			w.end(n, paused)
			n.MustRetry(step)
		}
	}
	w.cluster.Directives = append(w.cluster.Directives, "--requirepass", password, "--masterauth", password)
	return nothing
}

// upgrade replaces the release with the binary under test, on all nodes at once or one by one.
// A round of faults may come in the middle.
func upgrade(w *world, r *rand.Rand) {
	affect(w.lanes...)
	left := 1 + r.IntN(len(w.nodes)-1)
	for batch := range slices.Chunk(shuffled(r, w.nodes), oneOf(r, 1, 1, 1, len(w.nodes))) {
		if o := r.IntN(6); o == 0 {
			takeBackup(w, r)
		} else if o == 1 && w.shards > 1 {
			reshard(w, r)
		}
		if len(batch) == 1 && r.IntN(4) == 0 {
			w.crash(batch...)
		} else {
			w.stop(batch...)
		}
		w.log(fmt.Sprint("upgrade ", batch))
		for _, n := range batch {
			n.Program = proc.Binary()
		}
		w.start(batch...)
		w.judgeService()
		w.awaitHealth()
		left -= len(batch)
		if left == 0 {
			w.endRound()
			playRound(w, r)
			w.endRound()
			affect(w.lanes...)
		}
	}
	w.endRound()
}
