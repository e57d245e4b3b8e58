//go:build integration

package console_test

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// rowsWith counts the rows of a live page that contain text.
func (d developer) rowsWith(text string) string {
	return d.eval(`[...document.querySelectorAll('.feed tr')].filter(el => el.textContent.includes(` + quote(text) + `)).length`)
}

// awaitSample waits until the Memory page is not sampling, which takes several requests.
func (d developer) awaitSample() {
	proc.Poll(proc.Patience, func() bool { return d.eval(`document.querySelector('.stack > .meter') === null`) == "true" })
}

func (d developer) estimatesSkewedData() {
	// {a} is one of the last slots of its node, and a scan reaches {d} first.
	const fill = `for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, ('x'):rep(ARGV[2])) end`
	d.write("EVAL", fill, "1", ":1:session:{d}", "20000", "20")
	d.write("EVAL", fill, "1", "celery-task-meta-0{d}", "2000", "20")
	d.write("EVAL", fill, "1", "bull:{a}:", "6000", "1500")
	d.onPage("Memory", func() {
		d.click(".tabs button", "Prefix")
		d.set("[name=match]", "")
		d.click("form button", "Sample")
		d.awaitSample()
		d.see("button", "Sample more")
		d.see(".usage tbody tr:first-child", "bull:*≈")
		d.see(".usage td", ":1:session:*")
		d.see(".usage td", "celery-task-meta-*")
		d.see(".unexplained:has([href='#bigkeys'])", "Not explained")
		d.screenshot("estimate")
		d.set("[name=match]", "*:*")
		d.click("form button", "Sample")
		d.see(".unexplained", "Other data")
		d.see(".usage tbody tr:first-child", "bull:*≈")
	})

	// A drawn outlier counts once, and no estimate exceeds the total.
	d.eval(`import('./estimate.js').then(m => {
		const bytes = sizes => Math.round(m.estimate([{
			scanned: new Map(), drawn: sizes.map((memory, key) => ({key, memory})), draws: sizes.length, totalKeys: 1000, dataBytes: 100000,
		}]).keys.reduce((n, k) => n + k.bytes, 0));
		document.body.dataset.estimates = [[10, 30], [10, 50000], [200, 300]].map(bytes).join(' ');
	})`)
	d.see("[data-estimates='20000 55000 100000']", "")

	// A random token after a colon is not split.
	d.eval(`import('./tree.js').then(m => { document.body.dataset.segment = m.segmentEnd('sess:aoTzx_k7Q', 5); })`)
	d.see("[data-segment='5']", "")
}

func (d developer) appendsToAndRemovesADocument() {
	owner := d.write("JSON.SET", "cart", "$", `{"items":[1]}`)
	d.onPage("Keys", func() {
		d.set("[name=match]", "cart")
		d.click("form button", "Search")
		d.click("td button", "cart")
		d.click(".json button", "Append")
	})
	d.set("dialog textarea", `"two"`)
	d.click("dialog button", "Append")
	d.see(".json .leaf", `1"two"`)
	for _, path := range []string{"$", "$.missing"} {
		edit := request{Action: "append", Type: "ReJSON-RL", Key: []byte("cart"), ID: []byte(path), Value: []byte("3")}
		require.Equal(d.t, 404, d.home.login("", "").status("edit", edit))
	}
	require.JSONEq(d.t, `{"items":[1,"two"]}`, owner.MustReply("JSON.GET", "cart").Text())
	d.click(".json button[title='$']", "Edit")
	d.click("dialog button", "Remove…")
	d.see("dialog .notice", "deletes the key")
	d.screenshot("remove-root")
	d.click("dialog button", "Delete")
	d.see(".value", "The key was deleted")
}

func (d developer) profilesWritesAcrossShards() {
	long := strings.Repeat("\xff", 5000)
	d.onPage("Profiler", func() {
		d.set("[name=match]", "wanted:*")
		d.click("form button", "Start")
		d.see(".badge", "live")
		proc.Send("127.0.0.1:"+strconv.Itoa(d.home.endpointPort), client.Options{}, []string{"MSET", "wanted:{a}", "1", "wanted:{b}", "2"})
		d.write("MSET", "{a}", long, "wanted:{a}", "3")
		d.see(".feed tr", "MSET wanted:{a} 1cross-shard part")
		d.see(".feed tr", "MSET wanted:{b} 2cross-shard part")
		d.see(".feed tr", "MSET {a}")
		d.repeatUntil(".feed td", "GET", "GET", "wanted:{a}")
	})
	require.Equal(d.t, "3", d.rowsWith("MSET"), "replicas add no copies")
	d.screenshot("parts")
	d.with(".feed button", "MSET {a}", "if (el.offsetHeight > 60) return false; el.click()")
	d.with(".feed button", "MSET {a}", "if (el.offsetHeight <= 60) return false")
}

func (d developer) followsTheEventsOfAllShards() {
	for _, n := range d.nodes {
		n.Must("CONFIG", "SET", "notify-keyspace-events", "E$")
	}
	d.onPage("Pub/Sub", func() {
		d.click("form button", "Subscribe")
		d.see(".badge", "live")
		d.write("PUBLISH", "__keyboard", "once")
		d.see(".feed td", "__keyboard")
		for _, tag := range "abc" {
			key := fmt.Sprintf("once{%c}", tag)
			d.write("SET", key, "")
			d.see(".feed td", key)
		}
	})
	require.Equal(d.t, "4", d.rowsWith("once"))
}
