//go:build integration

package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestBrowserLivePages(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	d := developer{browser: startBrowser(t)}
	d.nodes = startCluster(t, 1, client.Options{}, nil)
	d.home = d.write("SET", "{a}", "")
	openLaptop(d.browser, d.home)

	d.profilesTheCurrentPrimaries()
	d.stopsTheProfilerWithoutNodes()
	d.showsTheNewestMessages()
	for _, page := range []string{"Slots", "Timeline"} {
		d.click("nav a", page)
		d.see("td, .steps", "")
		d.screenshot("laptop-" + page)
	}
}

func (d developer) profilesTheCurrentPrimaries() {
	promote := func(n *node) {
		proc.Await(d.t, "the failover", func() bool {
			n.Reply("CLUSTER", "FAILOVER")
			return n.Reply("SET", "{b}", "").Err() == nil
		})
	}
	seeCommandOn := func(n *node, key string) { d.repeatUntil(".feed tr", n.Addr(), "SET", key, "") }
	old := d.write("SET", "{b}", "")
	successor := replicaOf(d.nodes, old)
	d.click("nav a", "Profiler")
	d.see("label", successor.Addr()+"replica")
	promote(successor)
	d.see("label", old.Addr()+"replica")
	d.click("form button", "Primaries")
	d.click("form button", "Start")
	seeCommandOn(successor, "{b}before")

	promote(old)
	seeCommandOn(old, "{b}after")
	d.see(".gap", "its primary has changed")
	d.see("label:has(:checked)", old.Addr())
	d.screenshot("laptop-profiler")
}

func (d developer) stopsTheProfilerWithoutNodes() {
	d.click("form button", "Start")
	d.see(".badge", "live")
	d.click("form button", "None")
	d.click("form button", "Start")
	d.see(".notice", "Select between 1 and 24 nodes")
	d.see(".badge", "stopped")
	d.see("button[hidden]", "Stop")
	d.awaitNoClient("flags=O")
}

func (d developer) showsTheNewestMessages() {
	d.click("nav a", "Pub/Sub")
	d.click("form button", "Subscribe")
	d.see(".badge", "live")
	d.home.Must("EVAL", `for i = 1, 3000 do redis.call('PUBLISH', 'burst', 'message ' .. i) end`, "0")
	d.see(".feed tbody tr:first-child", "message 3000")
	d.see(".feed tbody tr:last-child", "message 2501")
	require.Equal(d.t, "500", d.rowsWith("burst"))
	d.screenshot("laptop-pubsub")
}
