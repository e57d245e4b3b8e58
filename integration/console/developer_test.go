//go:build integration

package console_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const hostile = "<img src=x><u>\xff\n</u>"

// shownHostile is how the console writes hostile.
const shownHostile = `<img src=x><u>\xff\n</u>`

// developer is a browser that is logged in to a cluster with writes on.
type developer struct {
	*browser
	nodes []*node
	home  *node // serves the page, and owns the tag {a}
}

func (d developer) write(argv ...string) *node { return write(d.t, d.nodes, argv...) }

func (d developer) set(selector, value string) {
	d.t.Helper()
	d.with(selector, "", "el.value = "+quote(value))
}

// seeAsText also fails if the page has turned any text into markup.
func (d developer) seeAsText(selector string) {
	d.t.Helper()
	d.see(selector, shownHostile)
	require.Equal(d.t, "0", d.eval(`document.querySelectorAll('main img, main u').length`))
}

// repeatUntil runs a command until the page shows text. A live page misses what happens while it reconnects.
func (d developer) repeatUntil(selector, text string, argv ...string) {
	d.t.Helper()
	shown := fmt.Sprintf(`[...document.querySelectorAll(%s)].some(el => el.textContent.includes(%s))`, quote(selector), quote(text))
	proc.Poll(proc.Patience, func() bool { return d.write(argv...) != nil && d.eval(shown) == "true" })
	d.see(selector, text)
}

// awaitNoClient waits until no node has a client whose line in CLIENT LIST contains text.
func (d developer) awaitNoClient(text string) {
	for _, n := range d.nodes {
		proc.Await(d.t, "no client with "+text, func() bool { return !strings.Contains(n.MustReply("CLIENT", "LIST").Text(), text) })
	}
}

func TestBrowserForDevelopers(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	d := developer{browser: startBrowser(t)}
	d.nodes = startCluster(t, 1, client.Options{}, nil, "--cluster-node-timeout", "4000", "--http-console-writes", "yes")
	d.home = d.write("SET", "{a}", "")
	for _, tag := range []string{"{a}", "{b}", "{c}"} {
		d.write("EVAL", `for i = 1, 1500 do
			redis.call('SET', ARGV[1] .. ':' .. KEYS[1] .. i, string.rep('x', 300), 'EX', 3000)
			if i % 3 == 0 then redis.call('HSET', 'user:' .. KEYS[1] .. i, 'name', ARGV[1], 'age', i) end
		end`, "1", tag, hostile)
	}
	d.call("Page.navigate", `{"url":`+quote(d.home.url+"/#keys")+`}`)
	d.click("form button", "Log in")
	d.see("#account", "Log out")

	d.usesMemoryPage()
	d.readsValues()
	d.queriesAnIndex()
	d.totalsAnIndex()
	d.deletesByPattern()
	d.appendsToAndRemovesADocument()
	d.estimatesSkewedData()
	d.keepsTheCommandLinesNode()
	d.profilesWritesAcrossShards()
	d.followsTheEventsOfAllShards()
	d.profiles()
	d.followsMessagesThroughAFailover()
}

func (d developer) usesMemoryPage() {
	d.onPage("Memory", func() {
		d.click(".tabs button", "Prefix")
		d.see("small", "Sample: 6,001 keys, complete")
		d.see(".usage tr:first-child", "4,500")
		d.click(".usage button", shownHostile+":*")
		d.seeAsText(".members td")
		d.screenshot("memory")
		d.click(".tabs button", "Time to live")
		d.see(".usage tr:first-child", "Under an hour")
		d.click(".tabs button", "Type")
		d.click(".usage button", "hash")
		d.click("button", "Browse all")
		d.see("main:not(:has(.usage)) td", "user:")
		d.set("[aria-label=Type]", "")
		d.click("form button", "Search")
	})
}

func (d developer) readsValues() {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write([]byte("\x81\xa4name\xa3Ada")) // a buffer cannot fail
	require.NoError(d.t, z.Close())
	d.write("SET", "v:packed", packed.String())
	d.write("HSET", "v:session", "token", "t", "name", "n")
	d.write("HEXPIRE", "v:session", "37800", "FIELDS", "1", "token")
	const member = `<u>a.\"b\"\\\n</u>` // in JSON
	owner := d.write("JSON.SET", "v:doc", "$", `{"`+member+`":[1,{"id":12345678901234567890}],"name":"Ada"}`)
	d.write("EXPIRE", "v:doc", "36000")
	open := func(key string) {
		d.set("[name=match]", "v:*")
		d.click("form button", "Search")
		d.click("td button", key)
	}
	d.onPage("Keys", func() {
		open("v:packed")
		d.see(".decoded", "gzip, then MessagePack")
		d.see(".decoded .json", `"name": "Ada"`)
		d.screenshot("decoded")
		open("v:session")
		d.see(".value tr:has(.badge)", "tokentin 10 h")
		d.see(".value tr", "namennone")
		d.screenshot("fields")
		owner.Must("JSON.SET", "v:doc", "$.large", `"`+strings.Repeat("x", 17<<20)+`"`)
		open("v:doc")
		d.see(".value th", "Path")
		owner.Must("JSON.DEL", "v:doc", "$.large")
		open("v:doc")
		d.see(".value .badge", "JSON")
		d.click(".json summary", "<u>a.")
		d.click(".json .json .json summary", "1 member")
		d.see(".json .leaf", "id12345678901234567890")
		d.screenshot("json")
		d.with(".json .leaf", "id123", "el.querySelector('button').click()")
		d.click("dialog button", "Edit")
		d.set("dialog textarea", `"<u>new</u>"`)
		d.see("dialog button", "Save")
	})
	d.click("dialog button", "Save")
	d.see(".json .leaf", `id"<u>new</u>"`)
	require.Equal(d.t, `{"`+member+`":[1,{"id":"<u>new</u>"}],"name":"Ada"}`, owner.MustReply("JSON.GET", "v:doc").Text())
	require.Positive(d.t, owner.MustReply("TTL", "v:doc").Int)
	require.NotContains(d.t, d.eval("document.body.innerText"), "ReJSON")
}

func (d developer) queriesAnIndex() {
	d.write("HSET", "user:bad", "age", "old")
	d.home.Must("FT.CREATE", "people", "PREFIX", "1", "user:", "SCHEMA", "name", "TAG", "age", "NUMERIC")
	d.onPage("Indexes", func() {
		d.click("td button", "people")
		d.set(".detail [name=query]", "@age:[3 6]")
		d.click(".query button", "Search")
		d.see("small", "6 results")
		d.seeAsText(".hits td")
		d.see("td", "NUMERIC")
		d.see(".notice", "user:bad: Invalid numeric value")
		d.screenshot("query")
		d.set("[name=query]", "@age:[")
		d.click(".query button", "Search")
		d.see(".hits .notice", "Syntax error")
	})
	d.home.Must("FT.CREATE", "documents", "ON", "JSON", "PREFIX", "1", "v:", "SCHEMA", "$.name", "AS", "name", "TAG")
	for _, n := range d.nodes {
		n.AwaitInfo("search_indexes_building", "0")
	}
	d.onPage("Indexes", func() {
		d.click("td button", "documents")
		d.click(".query button", "Search")
		d.see(".hits td", `"Ada"`)
	})
}

func (d developer) deletesByPattern() {
	const pattern = "<img*"
	d.onPage("Keys", func() {
		d.set("[name=match]", pattern)
		d.click("button", "Delete by pattern")
		d.see("dialog b", "4,500 keys")
		d.seeAsText("dialog pre")
	})
	d.click("dialog button", "Delete")
	d.see("dialog .notice", "differs from the pattern")
	d.set("[name=confirm]", pattern)
	d.screenshot("delete")
	d.click("dialog button", "Delete")
	d.see("dialog .notice", "Done.")
	d.see("dialog p", "4,500 keys deleted")
	d.click("dialog button", "Close")
	d.onPage("Memory", func() { d.see("small", "Sample: 1,505 keys, complete") })
}

func (d developer) profiles() {
	d.click("nav a", "Profiler")
	d.see(".notice", "slows")
	d.set("[name=commands]", "get, incr")
	d.click("form button", "Start")
	d.see(".badge", "live")
	d.write("SET", "unwanted", "1")
	d.repeatUntil(".feed td", "INCR other:{b}", "INCR", "other:{b}")
	d.repeatUntil(".prefixes tbody tr:first-child", shownHostile+":*", "GET", hostile+":{c}")
	d.seeAsText(".feed td")
	require.NotContains(d.t, d.eval("document.body.innerText"), "unwanted")
	d.screenshot("profiler")
	d.click("nav a", "Pub/Sub")
	d.awaitNoClient("flags=O")
}

func (d developer) followsMessagesThroughAFailover() {
	listener := d.nodes[len(d.nodes)-1].Dial()
	_, err := listener.Do("SUBSCRIBE", "orders")
	require.NoError(d.t, err)
	d.see(".channels td", "orders")
	d.click("form button", "Subscribe")
	d.repeatUntil(".feed tr", "ordersfirst1", "PUBLISH", "orders", "first")
	d.repeatUntil(".feed tr", shownHostile+"none listed", "PUBLISH", "odrers", hostile)
	d.seeAsText(".feed td")
	d.click("button", "Publish…")
	d.set("dialog [aria-label=Channel]", "orders")
	d.set("dialog textarea", "from the console")
	d.click("dialog button", "Publish")
	for received := ""; received != "from the console"; {
		message, err := listener.Receive()
		require.NoError(d.t, err)
		received = message.Elems[2].Text()
	}
	d.screenshot("pubsub")

	d.set("[aria-label='Kind of subscription']", "shard")
	d.set("[name=name]", "{b}news")
	d.click("form button", "Subscribe")
	d.repeatUntil(".feed td", "before", "SPUBLISH", "{b}news", "before")
	victim := d.write("SET", "{b}", "")
	victim.Kill()
	d.nodes = slices.DeleteFunc(d.nodes, func(n *node) bool { return n == victim })
	d.see(".gap", "is interrupted")
	d.see(".gap", "continues after a gap")
	d.repeatUntil(".feed td", "afterwards", "SPUBLISH", "{b}news", "afterwards")
	d.screenshot("gap")
	d.click("nav a", "Overview")
	d.see(".chart canvas", "")
	d.screenshot("overview")
	d.awaitNoClient("ssub=1")
}
