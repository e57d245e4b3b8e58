//go:build integration

package console_test

import (
	"strings"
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
	home.Must("FT.CREATE", markup, "SCHEMA", "title", "TEXT")
	home.AwaitInfo("search_indexes_building", "0")
	b.onPage("Indexes", func() {
		seeAsText("td")
		b.see("td", "100%")
	})
	b.screenshot("indexes")
	b.onPage("Clients", func() { b.see("th", "Last command") })
	b.click("nav a", "Slots")
	b.see("td", "3300")
	b.screenshot("slots")
	endpoint := proc.NewNodeAt(t, home.endpointPort)
	endpoint.Client = home.Client
	endpoint.MustRetry("DEL", "a", "b")
	b.click("nav a", "Overview")
	b.see("#banner", "without an AOF")
	b.see(".chart canvas", "")
	b.see("#status .ok", "Healthy")
	b.click("nav a", "Slots")
	b.see("td", "3300")
	require.NotContains(t, b.eval("document.body.innerText"), "without an AOF", "a warning shows only on Overview")
	b.click("nav a", "Overview")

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

func TestBrowserEditing(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b := startBrowser(t)
	n := startNode(t, client.Options{})
	const document = `{"id":12345678901234567890,"name":"<u>Ada</u>","tags":["a","b"],"address":{"city":"London"},"active":true}`
	n.Must("SET", "user:1:profile", document, "EX", "86400")
	n.Must("MSET", "user:1:avatar", "\x89PNG\r\n\x1a\n\x00\xff", "user:2:note", "\ufeffa\r\nb", "cache:<u>page</u>:1", "x")
	n.Must("HSET", "user:1:settings", "theme\xff", strings.Repeat("long ", 1000))
	n.Must("EVAL", `for i = 1, 5 do redis.call('XADD', 'orders', i, 'item', '{"n":' .. i .. '}') end`, "0")
	n.Must("XGROUP", "CREATE", "orders", "billing", "0")
	n.Must("XREADGROUP", "GROUP", "billing", "worker-1", "COUNT", "3", "STREAMS", "orders", ">")
	set := func(selector, expression string) { t.Helper(); b.with(selector, "", "el.value = "+expression) }
	submit := func(label string) {
		t.Helper()
		b.click("dialog button", label)
		b.see("body:not(:has(dialog))", "")
	}
	run := func(line string) {
		set("[name=line]", quote(line))
		b.click(".prompt button", "Run")
	}
	open := func(key string) {
		b.click("td button, .leaf button", key)
		b.see(".value h2", key)
	}

	b.call("Page.navigate", `{"url":`+quote(n.url+"/#command")+`}`)
	b.click("form button", "Log in")
	run("DEL orders")
	b.see(".failed", "http-console-writes")
	n.Must("CONFIG", "SET", "http-console-writes", "yes")
	b.see(".badge", "writes enabled")
	run(`SET "a b" "<u>\xff</u>"`)
	run(`MGET "a b" missing`)
	b.see(".terminal pre", `1) "<u>\xff</u>"`)
	run("FLUSHALL")
	b.see("dialog", "Run this command?")
	submit("Cancel")
	b.screenshot("command")
	require.Equal(t, "0", b.eval(`document.querySelectorAll('main u').length`))

	b.click("nav a", "Keys")
	open("user:1:avatar")
	b.see(".value .hex", "89 50 4e 47 0d 0a 1a 0a 00 ff")
	b.click(".value button", "Edit")
	set("dialog textarea", "el.value + ' 0'")
	b.click("dialog button", "Save")
	b.see("dialog .notice", "two hex digits")
	set("dialog textarea", "el.value + '1'")
	b.screenshot("edit")
	submit("Save")
	require.Equal(t, "\x89PNG\r\n\x1a\n\x00\xff\x01", n.MustReply("GET", "user:1:avatar").Text())

	open("user:2:note")
	b.click(".value button", "Edit")
	set("dialog textarea", "el.value + '€'")
	submit("Save")
	require.Equal(t, "\ufeffa\r\nb€", n.MustReply("GET", "user:2:note").Text())
	b.click(".value button", "Edit")
	b.see("dialog textarea", "")
	n.Must("SET", "user:2:note", "theirs")
	b.click("dialog button", "Save")
	b.see("dialog .notice", "another client changed")
	submit("Cancel")
	b.click(".value button", "Delete")
	submit("Delete")
	require.Zero(t, n.MustReply("EXISTS", "user:2:note").Int)

	open("user:1:settings")
	b.click(".value td button", "more bytes")
	b.click("dialog button", "Edit")
	set("dialog textarea", "el.value + '!'")
	submit("Save")
	require.Equal(t, strings.Repeat("long ", 1000)+"!", n.MustReply("HGET", "user:1:settings", "theme\xff").Text())

	b.click("button", "New key")
	set("dialog [aria-label=Name]", quote(`user:3:\xfe`))
	set("dialog textarea", "'new'")
	b.screenshot("create")
	submit("Create")
	require.Equal(t, "new", n.MustReply("GET", "user:3:\xfe").Text())

	open("orders")
	b.see(".groups td", "worker-1")
	b.click(".groups button", "Acknowledge")
	submit("Acknowledge")
	require.EqualValues(t, 2, n.MustReply("XPENDING", "orders", "billing").Elems[0].Int)
	b.screenshot("groups")
	b.click(".value td button", "5-0")
	b.see("dialog .json", `"n": 5`)
	submit("Cancel")

	b.click(".tabs button", "Tree")
	b.see("small", "7 keys, complete")
	for _, folder := range []string{"user:", "1:", "cache:"} {
		b.click("summary", folder)
	}
	b.see("summary", "<u>page</u>:")
	open("profile")
	b.see(".value .json", `"id": 12345678901234567890`)
	require.Equal(t, "0", b.eval(`document.querySelectorAll('main u').length`))
	b.screenshot("tree")
	b.with("summary", "user:", `el.querySelector('button').click()`)
	b.see("small", "4 keys, complete")

	// Every notation returns the bytes that it was given.
	b.eval(`import('./bytes.js').then(m => {
		let seed = 1;
		const random = n => (seed = seed * 48271 % 2147483647) % n, pieces = ['\\', 'x', '0', '\r', '\n', '€', '😀', '\ufeff', '\u202e', '"'];
		const area = document.createElement('textarea'), typed = text => (area.value = text, area.value);
		document.body.dataset.notations = Array.from({length: 2000}, () => Uint8Array.from(Array.from({length: random(6)},
			() => (random(3) ? [...m.fromText(pieces[random(pieces.length)])] : random(256))).flat())).every(data =>
			[[m.toEscaped, m.fromEscaped], [m.toHex, m.fromHex], [m.toPlainText, m.fromText], [m.toBase64, m.fromBase64]]
				.every(([write, read]) => write(data) === null || String(read(typed(write(data)))) === String(data)));
	})`)
	b.see("[data-notations=true]", "")

	b.click("nav a", "Overview")
	b.see(".card:has(.chart canvas)", "Hit ratio")
	b.see(".legend .swatch", "")
}
