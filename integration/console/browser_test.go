package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestBrowserThroughAFailover(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b := startBrowser(t)
	nodes := startCluster(t, 1, client.Options{Password: "secret"}, []string{"-a", "secret"},
		"--cluster-node-timeout", "4000", "--slowlog-log-slower-than", "0")
	const markup = `<img src=x><u>{b}</u>`
	write(t, nodes, "HSET", markup, "field\x00", markup)
	home := write(t, nodes, "SET", "{a}\xff\n", "binary")
	seeAsText := func(selector string) {
		t.Helper()
		b.see(selector, markup)
		require.Equal(t, "0", b.eval(`document.querySelectorAll('main img, main u').length`))
	}

	b.call("Page.navigate", `{"url":`+quote(home.url)+`}`)
	b.see("#status .ok", "Healthy")
	b.see(".tile", "6 / 6")
	b.see(".row:has(> .ok)", "any node")
	b.see(".row:has(> .warn)", "any host")

	b.onPage("Keys", func() {
		b.click("form button", "Log in")
		b.see(".notice", "Wrong user name or password")
	})
	b.onPage("Keys", func() {
		if b.eval(`'token' in sessionStorage`) != "true" {
			b.with("[name=password]", "", `el.value = 'secret'`)
			b.click("form button", "Log in")
		}
		b.click("td button", `{a}\xff\n`)
		b.see(".value pre", "binary")
		b.click("td button", markup)
		b.see(".value td", `field\x00`)
		seeAsText(".value td")
	})
	b.screenshot("keys")

	b.onPage("Slow commands", func() {
		write(t, nodes, "HGETALL", markup)
		b.click("button", "Refresh")
		b.with("input", "", `el.value = 'img'; el.oninput()`)
		seeAsText("td")
	})
	b.onPage("Big keys", func() {
		b.click("button", "Scan")
		b.see("small", "2 keys scanned, complete")
	})
	b.onPage("Hot keys", func() {
		b.click("button", "Measure")
		b.see("small", "Measuring")
		write(t, nodes, "HGETALL", markup)
		seeAsText("td")
	})
	b.onPage("Clients", func() { b.see("th", "Last command") })
	b.click("nav a", "Slots")
	b.see("td", "3300")
	b.screenshot("slots")
	b.click("nav a", "Overview")
	b.see(".chart canvas", "")
	b.see("#status .ok", "Healthy")

	victim := write(t, nodes, "HGETALL", markup)
	victim.Kill()
	b.see(".timeline", "replaced "+victim.Addr())
	b.see("#status .warn", "Degraded")
	b.see("tr:has(.bad):not(:has(.ok))", victim.Addr())
	b.see(".row:has(> .warn)", "any node")
	b.screenshot("failover")
	b.click("nav a", "Timeline")
	b.see(".steps", "Last message from "+victim.Addr())
	require.NotContains(t, b.eval("document.body.innerText"), "reason silence", "protocol codes are explained")
	b.screenshot("timeline")
	b.onPage("Keys", func() { seeAsText("td") })
	b.click("button", "Log out")
	b.see("form", "Log in")

	home.Kill()
	b.see("#status .bad", "Disconnected")
}
