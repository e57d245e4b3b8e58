package console_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client"
)

func TestBrowserThroughAFailover(t *testing.T) {
	t.Parallel()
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

	b.click("nav a", "Keys")
	b.click("form button", "Log in")
	b.see(".notice", "Wrong user name or password")
	b.with("[name=password]", "", `el.value = 'secret'`)
	b.click("form button", "Log in")
	b.click("td button", `{a}\xff\n`)
	b.see(".value pre", "binary")
	b.click("td button", markup)
	b.see(".value td", `field\x00`)
	seeAsText(".value td")
	b.screenshot("keys")

	write(t, nodes, "HGETALL", markup)
	b.click("nav a", "Slow commands")
	b.see("h2", "Slow commands")
	b.with("input", "", `el.value = 'img'; el.oninput()`)
	seeAsText("td")
	b.click("nav a", "Big keys")
	b.click("button", "Scan")
	b.see("small", "2 keys scanned, complete")
	b.click("nav a", "Hot keys")
	b.click("button", "Measure")
	b.see("small", "Measuring")
	write(t, nodes, "HGETALL", markup)
	seeAsText("td")
	b.click("nav a", "Clients")
	b.see("th", "Last command")
	b.click("nav a", "Slots")
	b.see("td", "3300")
	b.click("nav a", "Overview")
	b.see(".chart canvas", "")
	b.see("#status .ok", "Healthy")

	victim := write(t, nodes, "HGETALL", markup)
	victim.Kill()
	b.see(".timeline", "replaced "+victim.addr)
	b.see("#status .warn", "Degraded")
	b.see("tr:has(.bad):not(:has(.ok))", victim.addr)
	b.see(".row:has(> .warn)", "any node")
	b.screenshot("failover")
	b.click("nav a", "Timeline")
	b.see(".steps", "Last message from "+victim.addr)
	b.screenshot("timeline")
	b.click("nav a", "Keys")
	seeAsText("td")
	b.click("button", "Log out")
	b.see("form", "Log in")

	home.Kill()
	b.see("#status .bad", "Disconnected")
}
