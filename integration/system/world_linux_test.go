//go:build integration

package system

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// world is a cluster, its clients and the record of what happened to them. The test's goroutine owns it.
// Clients use only the setup, the nodes' addresses, the lanes' tags and the traffic.
type world struct {
	setup
	round
	t        *testing.T
	cluster  *proc.Cluster
	network  *proc.Network // nil unless proxied
	nodes    []*node
	groups   [][]*node // the nodes of each shard, beginning with the primary at the start of the round
	lanes    []*lane
	traffic  traffic
	visits   visits
	stalls   *stallMeter
	timeline []string
	search   *searchModel // nil without an index
}

// round is the record since the cluster was last judged.
type round struct {
	began    time.Time
	faults   []*fault
	censuses []*census
	backups  []*takenBackup
	moved    []string // the keys that changeKeyGroups has written
}

type node struct {
	*proc.Node
	name                      string
	announced, entry, httpURL string // the addresses for other nodes, for the workloads and for probes
	reader                    string // the address of its reader port
	shard                     int    // -1 for a witness
	paused                    atomic.Bool

	last    holding       // what the node held when it was paused or went down
	awaited time.Time     // see holding.awaited
	adding  *proc.Process // the last add-node for this node
}

func (n *node) String() string { return n.name }

const askTimeout = 500 * time.Millisecond

// ask is Send for a node that may hang.
func (n *node) ask(commands ...[]string) []resp.Value {
	opts := n.Client
	opts.Timeout, opts.IOTimeout = askTimeout, askTimeout
	return proc.Send(n.Addr(), opts, commands...)
}

func (n *node) responsive() bool { return n.Running() && !n.paused.Load() }

func filter(nodes []*node, keep func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !keep(n) })
}

func except(nodes []*node, excluded ...*node) []*node {
	return filter(nodes, func(n *node) bool { return !slices.Contains(excluded, n) })
}

func all(nodes []*node, holds func(*node) bool) bool { return len(filter(nodes, holds)) == len(nodes) }

func processes(nodes []*node) (list []*proc.Node) {
	for _, n := range nodes {
		list = append(list, n.Node)
	}
	return list
}

// newWorld forms a cluster, starts its clients and begins the first round.
func newWorld(t *testing.T, s setup) *world {
	if s.shape == nineNodes { // the cost of heartbeats grows with the square of the nodes
		s.timeout = cmp.Or(s.timeout, 2*time.Second)
	}
	s.timeout = cmp.Or(s.timeout, time.Second)
	w := &world{setup: s, t: t, cluster: proc.NewCluster(t, s.directives()...)}
	w.cluster.Env = s.env()
	proc.RequireStrace(t)
	if s.upgrades {
		w.cluster.Program = proc.PreviousRelease(t)
	}
	var err error
	w.cluster.Dir, err = os.MkdirTemp(os.Getenv("SOAK_DIR"), "system-"+strings.ReplaceAll(t.Name(), "/", "-")+"-")
	require.NoError(t, err)
	t.Cleanup(w.report)
	w.stalls = measureStalls(t)
	w.log(fmt.Sprintf("%+v", s))
	w.form()
	t.Cleanup(w.saveViews)
	w.lanes = newLanes(s.shards)
	w.addLaneGroup()
	w.awaitHealth()
	w.beginRound()
	w.startClients()
	w.startVisits()
	w.awaitClients()
	return w
}

// dataDirectives are the settings that do not need cluster mode.
func (s setup) dataDirectives() []string {
	var list []string
	if s.disk != aofEverysec || s.upgrades { // the previous release has other defaults
		list = s.disk.directives()
	}
	if s.loops > 0 {
		list = proc.Words(list, "--event-loops", s.loops)
	}
	if s.load != "" {
		list = append(list, "--repl-diskless-load", s.load)
	}
	if s.syncFromDisk {
		list = append(list, "--repl-diskless-sync", "no")
	}
	if s.compact {
		list = append(list, proc.CompactDirectives...)
	}
	return list
}

func (s setup) directives() []string {
	list := proc.Words(s.dataDirectives(), "--cluster-node-timeout", s.timeout.Milliseconds(), "--enable-debug-command", "yes",
		"--shutdown-timeout", int(shutdownTimeout.Seconds()), "--cluster-manual-failover-timeout", 2000, // in proportion to the node timeout
		"--cluster-allow-replica-migration", "no") // the judgements assume that a node stays in its shard during a round
	if s.caches {
		list = append(list, cacheDirectives...)
	}
	if s.caches && s.compact {
		list = append(list, "--maxmemory-cache-policy", "allkeys-adaptive")
	}
	switch {
	case !s.strict:
		list = append(list, "--cluster-consistency", "async")
	case s.disk == noFiles || s.upgrades: // otherwise it is the default
		list = append(list, "--cluster-consistency", "strict")
	}
	if s.partialCoverage {
		list = append(list, "--cluster-require-full-coverage", "no")
	}
	if s.passwords { // the nodes log in as the default user, and the test has its own
		list = append(list, "--requirepass", "first", "--masterauth", "first", "--user", "test", "on", ">secret", "~*", "&*", "+@all")
	}
	return list
}

func (w *world) form() {
	if w.proxied {
		w.network = proc.NewNetwork(w.t)
	}
	if w.passwords {
		w.cluster.Client = client.Options{Username: "test", Password: "secret"}
	}
	var addrs []string
	for range w.shards * (1 + w.replicas) {
		addrs = append(addrs, w.addNode().announced)
	}
	if w.witness {
		addrs = append(addrs, w.addNode("--cluster-witness", "yes").announced)
	}
	if w.selfForming {
		w.cluster.Directives = proc.Words(w.cluster.Directives, "--cluster-seeds", addrs, "--cluster-shards", w.shards, "--cluster-replicas", w.replicas)
	}
	for _, n := range w.nodes {
		n.Start()
		w.log(fmt.Sprintf("%s is %.8s at %s", n, n.ID, n.announced))
	}
	if w.witness {
		w.nodes[0].Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
		w.mustRunTool("add-node", addrs[1], addrs[0], "--yes", "--replica")
		w.mustRunTool("add-node", addrs[2], addrs[0], "--yes")
	} else if !w.selfForming {
		w.mustRunTool(proc.Words("create", "--yes", "--replicas", w.replicas, addrs)...)
	}
}

// mustRunTool repeats a tool that fails while the machine stalls, which makes its preflight checks time out.
func (w *world) mustRunTool(args ...string) {
	w.within(w.timeout, args[0]+" succeeds", func() bool {
		out, err := proc.Run(w.tool(args...)...)
		if err != nil {
			w.log(proc.Tail(out, 2))
		}
		return err == nil
	})
}

func (w *world) addNode(directives ...string) *node {
	name, httpPort := fmt.Sprint("n", len(w.nodes)), proc.FreePort(w.t)
	n := &node{name: name, shard: -1, httpURL: fmt.Sprint("http://127.0.0.1:", httpPort)}
	n.Node = w.cluster.NewNode(proc.Words(directives, "--http-port", httpPort, "--logfile", w.path(name+".log"))...)
	if w.prepare != nil {
		w.prepare(n.Node)
	}
	n.announced = n.Addr()
	if w.proxied {
		n.announced = w.network.Attach(n.Node)
		w.network.DelayReplication(n.Node, w.latency)
	}
	n.entry = n.Addr()
	if w.endpoint {
		port := strconv.Itoa(httpPort + proc.Bus)
		n.entry, n.Directives = net.JoinHostPort(n.Host, port), append(n.Directives, "--cluster-endpoint-port", port)
		port = strconv.Itoa(proc.FreePort(w.t))
		n.reader, n.Directives = net.JoinHostPort(n.Host, port), append(n.Directives, "--cluster-endpoint-reader-port", port)
	}
	w.nodes = append(w.nodes, n)
	return n
}

// tool returns the command line of a `sextant cluster` command.
func (w *world) tool(args ...string) []string {
	if login := w.cluster.Client; w.passwords {
		args = append(args, "--user", login.Username, "--pass", login.Password)
	}
	return append([]string{proc.Binary(), "cluster"}, args...)
}

// primaryOf returns the node that serves a lane, or nil.
func (w *world) primaryOf(l *lane) *node {
	for _, n := range w.nodes {
		if n.responsive() && n.ask([]string{"EXISTS", l.tag})[0].Err() == nil {
			return n
		}
	}
	return nil
}

// awaitHealth waits until every shard has a primary and a complete in-sync set, and records the roles.
func (w *world) awaitHealth() {
	groups := make([][]*node, w.shards)
	w.within(w.recoveryLimit(), "every shard has a primary and a complete in-sync set", func() bool {
		for shard := range groups {
			primary := w.primaryOf(w.lanes[shard])
			if primary == nil || primary.ClusterInfo("in_sync") != strconv.Itoa(1+w.replicas) {
				return false
			}
			groups[shard] = append([]*node{primary}, filter(w.nodes, func(n *node) bool {
				info := n.Do("INFO", "replication")
				return strings.HasSuffix(primary.announced, ":"+proc.Field(info, "master_port")) && proc.Field(info, "master_link_status") == "up"
			})...)
			if len(groups[shard]) != 1+w.replicas {
				return false
			}
		}
		return true
	})
	w.groups = groups
	for shard, group := range groups {
		for _, n := range group {
			n.shard = shard
		}
	}
	w.awaitHealthyReports()
}

func (w *world) beginRound() {
	for _, l := range w.lanes {
		owner := w.awaitPrimary(l)
		l.shards, l.affected = []int{owner.shard}, never
	}
	for _, n := range w.nodes {
		n.awaited = time.Time{}
	}
	w.round = round{began: time.Now()}
	w.log(fmt.Sprint("a round begins with the shards ", w.groups))
}

func (w *world) awaitPrimary(l *lane) (primary *node) {
	w.within(w.recoveryLimit(), "a node serves "+l.tag, func() bool {
		primary = w.primaryOf(l)
		return primary != nil
	})
	return primary
}

// endRound waits for the cluster to recover, judges the round and begins the next. REQUIRES: all faults but joins have ended.
func (w *world) endRound() {
	w.completeJoins()
	require.Empty(w.t, w.activeFaults())
	w.judgeService()
	for _, b := range w.backups {
		b.tool.Code(proc.Patience)
	}
	w.awaitHealth()
	w.awaitClients()
	w.traffic.running.Lock()
	defer w.traffic.running.Unlock()
	data := w.awaitEqualCopies()
	for _, judge := range judgements {
		judge(w, data)
	}
	if w.t.Failed() {
		w.t.FailNow()
	}
	w.traffic.retain(data)
	w.beginRound()
}

// wait lets the faults and the clients run for a number of node timeouts.
func (w *world) wait(timeouts float64) { time.Sleep(time.Duration(timeouts * float64(w.timeout))) }

// recoveryLimit bounds waits that include full syncs and retries, whose timers do not follow the node timeout.
func (w *world) recoveryLimit() time.Duration { return 15*time.Second + 5*w.timeout }

// within ends the test unless done returns true within soak.Limit(promised), not counting stalls of the machine.
func (w *world) within(promised time.Duration, what string, done func() bool) {
	limit := soak.Limit(promised)
	for start := time.Now(); ; time.Sleep(20*time.Millisecond + min(time.Since(start)/10, time.Second)) { // other processes give no signal
		asked := time.Now()
		if done() {
			return
		}
		w.requireProcesses()
		if w.stalls.elapsed(start, asked) > limit || asked.Sub(start) > promised+proc.Patience {
			stalled, _ := w.stalls.between(start, asked)
			w.fail(fmt.Sprintf("not within %v: %s (the machine stalled for %v)", limit, what, stalled.Round(time.Millisecond)))
			w.t.FailNow()
		}
	}
}

func (w *world) requireProcesses() {
	for _, n := range w.nodes {
		if !n.Running() && !w.has(n, down) {
			w.fail(n.name + " exited by itself")
			w.t.FailNow()
		}
	}
}

func (w *world) path(name string) string { return filepath.Join(w.cluster.Dir, name) }

func (w *world) logOf(n *node) string {
	text, err := os.ReadFile(w.path(n.name + ".log"))
	require.NoError(w.t, err)
	return string(text)
}

func (w *world) newDir(prefix string) string {
	dir, err := os.MkdirTemp(w.cluster.Dir, prefix+"-")
	require.NoError(w.t, err)
	return dir
}

func clock(t time.Time) string { return t.Format("15:04:05.000") }

func (w *world) log(event string) { w.timeline = append(w.timeline, clock(time.Now())+" "+event) }

func (w *world) fail(finding string) {
	w.log("FAILED: " + finding)
	w.t.Fail()
}

func (w *world) saveViews() {
	for _, n := range w.nodes {
		if w.t.Failed() && n.responsive() {
			replies := n.ask([]string{"CLUSTER", "NODES"}, []string{"CLUSTER", "INFO"}, []string{"INFO", "everything"})
			text := proc.Text(replies[0]) + proc.Text(replies[1]) + proc.Text(replies[2])
			require.NoError(w.t, os.WriteFile(w.path(n.name+".view"), []byte(text), 0o644))
		}
	}
}

// report keeps the files of a failed test and prints its timeline.
func (w *world) report() {
	timeline := strings.Join(w.timeline, "\n") + "\n"
	t := w.t
	t.Log("timeline:\n" + timeline)
	if !t.Failed() {
		require.NoError(t, os.RemoveAll(w.cluster.Dir))
		return
	}
	t.Log("the logs, data files and requests are in " + w.cluster.Dir)
	var requests strings.Builder
	for _, q := range w.traffic.history() {
		fmt.Fprintln(&requests, q)
	}
	require.NoError(t, os.WriteFile(w.path("requests"), []byte(requests.String()), 0o644))
	require.NoError(t, os.WriteFile(w.path("timeline"), []byte(timeline), 0o644))
}

// env returns the additional environment of the data nodes.
func (s setup) env() []string {
	if s.defaultLoops {
		return proc.DefaultLoops()
	}
	if s.moving {
		return []string{proc.MoveConnections}
	}
	return nil
}
