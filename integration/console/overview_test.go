//go:build integration

package console_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// openLaptop logs in to the console of n in a window of 1280 × 800.
func openLaptop(b *browser, n *node) {
	b.resize(1280, 800)
	b.call("Page.navigate", `{"url":`+quote(n.url+"/#login")+`}`)
	b.click("form button", "Log in")
	b.see("#account", "Log out")
}

func (b *browser) seeWithoutScrolling(selector, text string) {
	b.t.Helper()
	b.with(selector, text, "if (el.getBoundingClientRect().bottom > innerHeight) return false")
}

// awaitTrue waits for an expression, which may use the page's modules model and history.
func (b *browser) awaitTrue(expression string) {
	b.t.Helper()
	b.eval(`Promise.all([import('./model.js'), import('./history.js')]).then(all => { window.modules = Object.assign({}, ...all); })`)
	b.with("body", "", "const {model, recorded} = window.modules ?? {}; if (!model || !("+expression+")) return false")
}

// keyIn returns a hash tag in a slot.
func keyIn(s slot.Slot) string {
	for i := 0; ; i++ {
		if key := "{" + strconv.Itoa(i) + "}"; slot.Of([]byte(key)) == s {
			return key
		}
	}
}

func replicaOf(nodes []*node, primary *node) *node {
	return nodes[slices.IndexFunc(nodes, func(n *node) bool { return primary.View(n.Node).Primary == primary.ID })]
}

// The node timeout is so long that the cluster does not notice the killed primary.
func TestBrowserOverviewThroughAReshardAndACrash(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b := startBrowser(t)
	nodes := startCluster(t, 1, client.Options{}, nil, "--cluster-node-timeout", "600000", "--cluster-consistency", "strict", "--appendonly", "yes")
	const fill = `for i = 1, 1000 do redis.call('SET', KEYS[1] .. i, ('v'):rep(1000)) end`
	first, second := write(t, nodes, "EVAL", fill, "1", keyIn(0)), write(t, nodes, "EVAL", fill, "1", keyIn(5461))
	third := write(t, nodes, "SET", keyIn(16383), "")
	openLaptop(b, third)
	b.see("#status .ok", "Healthy")
	require.Equal(t, "1", b.eval(`new Set([...document.querySelectorAll('nav a')].map(a => a.offsetTop)).size`), "rows of the navigation")

	// The name and the colour of the shard above each node.
	const labels = `[...document.querySelectorAll('.topology tbody tr')].map(tr => tr.querySelector('.swatch')
		? tr.querySelector('.swatch').style.background + tr.querySelector('.swatch').nextSibling.data : tr.querySelector('b').textContent)`
	before := b.eval(labels)
	require.Contains(t, before, "Shard 3")
	reshard := exec.CommandContext(t.Context(), proc.Binary(), "cluster", "reshard", third.Addr(),
		"--from", "all", "--to", third.ID, "--slots", "3000", "--rate", "0.1", "--yes")
	var output proc.Output
	reshard.Stdout, reshard.Stderr = &output, &output
	require.NoError(t, proc.Start(reshard))
	b.seeWithoutScrolling(".reshard", "of 3,000 slots, about")
	b.with(".reshard", "of 3,000 slots, about", "if (parseInt(el.textContent.replace(',', '')) <= 1500) return false") // the second job
	b.seeWithoutScrolling(".guarantee", "Guarantee: strict, so a failover or a partition loses no write; the AOF survives")
	for _, n := range nodes {
		b.seeWithoutScrolling(".topology td", n.Addr())
	}
	b.screenshot("reshard")
	require.NoError(t, reshard.Wait(), &output)
	b.see(".topology tbody th", "now shard 1 in sextant cluster status")
	b.see("body:not(:has(.reshard))", "")
	require.Equal(t, before, b.eval(labels))

	lastCopy := replicaOf(nodes, first)
	stopVerdict := func(n *node, want string) {
		t.Helper()
		b.with(".topology tr", n.Addr(), "if (el.lastChild.textContent !== "+quote(want)+") return false")
	}
	stopVerdict(lastCopy, "yes")
	first.Kill()
	b.see("#status .bad", "Down")
	stopVerdict(lastCopy, "no")
	b.with(".topology tr", first.Addr(), "if (!el.textContent.includes('unreachable')) return false")
	b.see(".tile", "5 / 6")
	b.see("#banner", lastCopy.Addr()+" is not connected to its primary")
	require.NotContains(t, b.eval("document.body.innerText"), "masterauth")
	opsOf := func(n *node) string {
		return "recorded.points.at(-1)?.shards.get(model.overview.nodes.find(n => n.id === " + quote(n.ID) + ").shard).ops"
	}
	b.awaitTrue(opsOf(first) + " === null && " + opsOf(second) + " != null")
	b.screenshot("crash")

	b.click("button", "Log out")
	b.see("#account", "Log in")
	stopVerdict(lastCopy, "no")
}

// A hung node keeps its connections on the bus.
func TestAHungPrimaryMakesItsReplicaUnsafeToStop(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 1, client.Options{}, nil, "--cluster-node-timeout", "600000")
	hung, home := write(t, nodes, "SET", "a", ""), write(t, nodes, "SET", "b", "")
	replica, s := replicaOf(nodes, hung), home.login("", "")
	s.expectTimeouts = true
	type verdict struct {
		Name string
		OK   bool
	}
	await := func(safe bool) {
		proc.Await(t, fmt.Sprint("safe to stop: ", safe), func() bool {
			overview := fetch[struct{ Tolerance struct{ Stop []verdict } }](s, "overview", request{})
			return slices.Contains(overview.Tolerance.Stop, verdict{replica.Addr(), safe})
		})
	}
	await(true)
	hung.Freeze()
	await(false)
}

func TestBrowserOmitsItsOwnPolling(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b := startBrowser(t)
	n := startNode(t, client.Options{}, "--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000")
	app := n.Dial()
	openLaptop(b, n)
	b.click("nav a", "Pub/Sub")
	b.click("form button", "Subscribe") // a connection that stays open, and sends PING
	b.see(".badge", "live")
	s := n.login("", "")
	type sample struct {
		Time, Clients float64
		Ops           float64 `json:"ops_per_sec"`
	}
	samples := func() []sample { return fetch[[]result[[]sample]](s, "history", request{})[0].Data }
	seen := len(samples())
	proc.Await(t, "a sample with only the application's figures", func() bool {
		fresh := samples()[seen:]
		return slices.ContainsFunc(fresh, func(s sample) bool { return s.Ops == 0 && s.Clients == 1 })
	})
	for _, c := range fetch[[]result[struct{ Clients []struct{ Command string } }]](s, "clients", request{})[0].Data.Clients {
		require.Equal(t, "NULL", c.Command, "only the application is listed")
	}

	b.click("nav a", "Overview")
	b.see(".tile", "Clients1on 1 node")
	b.screenshot("standalone")
	_, err := app.Do("GET", "mine")
	require.NoError(t, err)
	s.run("GET typed")
	var slow []string
	for _, entry := range fetch[[]result[[]struct{ Command string }]](s, "slowlog", request{})[0].Data {
		slow = append(slow, entry.Command)
	}
	require.Subset(t, slow, []string{"GET mine", "GET typed"})
	require.NotRegexp(t, "INFO|LATENCY|PING", strings.Join(slow, "\n"))
	b.awaitTrue("recorded.points.some(p => p.total.ops > 0)")
}
