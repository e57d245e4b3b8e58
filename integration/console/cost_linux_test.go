//go:build integration

package console_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// startFullNode returns a cluster of one node at maxmemory, with many channels, clients and large values.
func startFullNode(t *testing.T) *node {
	n := startNode(t, client.Options{}, "--cluster-enabled", "yes", "--maxmemory-policy", "volatile-lru")
	n.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	n.Await("the cluster is up", func() bool { return n.ClusterInfo("cluster_state") == "ok" })
	n.AwaitReply("OK", "FT.CREATE", "manuals", "PREFIX", 1, "doc:", "SCHEMA", "topic", "TAG")
	for i := range 20 {
		n.MustRetry("HSET", fmt.Sprint("doc:", i), "topic", "sailing", "body", strings.Repeat("x", 600_000))
	}
	var chart bytes.Buffer
	z := gzip.NewWriter(&chart)
	_, _ = z.Write([]byte("\xdd\x00\x02\x00\x00" + strings.Repeat("\x82\xa1x\x01\xa1y\x02", 1<<17))) // a buffer cannot fail
	require.NoError(t, z.Close())
	large := strings.Repeat("x", 8<<20)
	n.Must("SET", "big:chart", chart.String())
	n.Must("SET", "big:string", large)
	n.Must("HSET", "big:hash", "field", large)
	n.Must("RPUSH", "big:list", large)
	for i := range 400 {
		var commands [][]string
		for j := range 250 {
			commands = append(commands, []string{"SUBSCRIBE", fmt.Sprintf("user:%d:%040d", i, j)})
		}
		_, err := n.Dial().Pipeline(commands)
		require.NoError(t, err)
	}
	for i := range 50 {
		n.Must("EVAL", `for i = 1, 1000 do redis.call('SETEX', KEYS[1] .. i, 9999, ('x'):rep(1000)) end`, 1, fmt.Sprintf("cache:{%d}", i))
	}
	n.Must("MEMORY", "PURGE") // garbage from the setup would hide growth
	n.Must("CONFIG", "SET", "maxmemory", n.Number("used_memory"))
	return n
}

func TestBrowserOnAFullNode(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	d := developer{browser: startBrowser(t)}
	n := startFullNode(t)
	keys, before := n.MustReply("DBSIZE").Int, n.Memory("RssAnon")
	peak := before
	visit := func(page string, step func()) {
		d.onPage(page, func() {
			sent := n.Number("total_net_output_bytes")
			if page == "Memory" {
				d.awaitSample()
			}
			step()
			n.Reply("SET", "hot", 1)
			peak = max(peak, n.Memory("RssAnon"))
			// Whether a large reply evicts keys depends on timing, but its size does not.
			require.Less(t, n.Number("total_net_output_bytes")-sent, 4<<20, page)
		})
	}
	d.call("Page.navigate", `{"url":`+quote(n.url+"/#login")+`}`)
	d.click("form button", "Log in")
	d.see("#account", "Log out")

	pages := [][3]string{
		{"Overview", ".chart canvas", ""}, {"Slots", "td", ""}, {"Timeline", ".card", ""}, {"Keys", "td", "cache:"},
		{"Command line", ".prompt", ""}, {"Profiler", ".notice", "slows"}, {"Pub/Sub", ".totals", "100,000 channels"},
		{"Memory", "button", "Sample more"}, {"Hot keys", ".empty", "Start a measurement"}, {"Big keys", "button", "Scan"},
		{"Indexes", "td", "manuals"}, {"Slow commands", "h2 small", " of "}, {"Clients", "td", "subscribe"},
	}
	require.Equal(t, fmt.Sprint(len(pages)), d.eval(`document.querySelectorAll('nav a').length`), "the test opens every page")
	for _, page := range pages {
		visit(page[0], func() { d.see(page[1], page[2]) })
	}
	require.NotRegexp(t, `(?i)ft\.search|pubsub\|channels`, n.Must("INFO", "commandstats"))
	for key, shown := range map[string]string{"chart": "MessagePack", "string": "xxx", "hash": "not loaded", "list": "Load anyway"} {
		visit("Keys", func() {
			d.set("[name=match]", "big:*")
			d.click("form button", "Search")
			d.click("td button", "big:"+key)
			d.see(".value", shown)
			d.screenshot("big-" + key)
		})
	}
	visit("Indexes", func() {
		d.click("td button", "manuals")
		d.click(".query button", "Search")
		d.see(".hits tr", "sailing… (600000 bytes, not loaded)")
	})
	visit("Pub/Sub", func() {
		d.set("form:not([hidden]) [name=match]", "user:7:*")
		d.click("form button", "List")
		d.see(".channels td", "user:7:")
		d.screenshot("many-channels")
	})

	evicted := n.Number("evicted_keys")
	t.Logf("%d of %d keys evicted; memory grew from %d to %d MiB", evicted, keys, before>>20, peak>>20)
	require.Less(t, evicted, int(keys/25))
	require.Less(t, peak-before, 40<<20)
}
