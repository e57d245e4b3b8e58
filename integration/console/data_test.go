//go:build integration

package console_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// dataPages is a browser on a standalone node with writes on.
type dataPages struct {
	developer
	n *node
}

// TestBrowserDataPages shares one browser. Each scenario has its own node, and so its own origin and login.
func TestBrowserDataPages(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a browser")
	b := startBrowser(t)
	for _, scenario := range []struct {
		name string
		run  func(dataPages)
	}{
		{"command line keeps its database", dataPages.keepsTheCommandLinesDatabase},
		{"shifted list", dataPages.refusesAShiftedListElement},
		{"shifted JSON array", dataPages.refusesAShiftedArrayElement},
		{"consumer group", dataPages.changesTheShownGroup},
		{"TTL", dataPages.showsAndKeepsTheTTL},
		{"database box", dataPages.usesOneDatabase},
		{"hot key", dataPages.opensAHotKeyInItsDatabase},
		{"list and panel", dataPages.keepsTheListAndThePanelInAgreement},
		{"memory", dataPages.samplesUntilMostMemoryIsExplained},
		{"prefix and reload", dataPages.suggestsAPatternAndSurvivesAReload},
		{"read-only user", dataPages.offersOnlyPermittedChanges},
		{"search results", dataPages.showsTheIndexedFields},
		{"filters", dataPages.filtersByTheShownText},
	} {
		t.Run(scenario.name, func(t *testing.T) {
			parent := b.t
			b.t, b.missed = t, ""
			defer func() { b.t = parent }()
			n := startNode(t, client.Options{}, "--http-console-writes", "yes", "--enable-debug-command", "yes")
			p := dataPages{developer{b, []*node{n}, n}, n}
			p.logIn("", "")
			scenario.run(p)
		})
	}
}

func (d developer) logIn(user, password string) {
	d.call("Page.navigate", `{"url":`+quote(d.home.url+"/#login")+`}`)
	d.see("nav:has(a):not(:has([aria-current]))", "") // the previous page may show a login form too
	d.set("[name=user]", user)
	d.set("[name=password]", password)
	d.click("form button", "Log in")
	d.see("#account", "Log out")
	d.see("nav [aria-current]", "Overview")
}

func (d developer) goTo(page string) {
	d.t.Helper()
	d.click("nav a", page)
	d.see("nav [aria-current]", page)
}

func (d developer) reload() {
	d.eval("document.body.dataset.old = true")
	d.call("Page.reload", "{}")
	d.see("body:not([data-old]) #account", "Log out")
}

// enter is set with the events of a user's input.
func (d developer) enter(selector, value string) {
	d.t.Helper()
	d.with(selector, "", "el.value = "+quote(value)+`; for (const name of ['input', 'change']) el.dispatchEvent(new Event(name))`)
}

func (d developer) submit(label string) {
	d.t.Helper()
	d.click("dialog button", label)
	d.see("body:not(:has(dialog))", "")
}

func (d developer) runLine(line, output string) {
	d.t.Helper()
	d.set("[name=line]", line)
	d.click(".prompt button", "Run")
	d.see(".terminal > :last-child pre", output)
}

func (d developer) openKey(name string) {
	d.t.Helper()
	d.click("td button.link", name)
	d.see(".value h2", name)
}

// seeNo waits until no element that matches selector contains text.
func (d developer) seeNo(selector, text string) {
	d.t.Helper()
	d.with("body", "", fmt.Sprintf(`if ([...el.querySelectorAll(%s)].some(e => e.textContent.includes(%s))) return false`, quote(selector), quote(text)))
}

func (p dataPages) inDB(db int, argv ...string) string {
	replies, err := p.n.Dial().Pipeline([][]string{{"SELECT", fmt.Sprint(db)}, argv})
	require.NoError(p.t, err)
	require.NoError(p.t, replies[1].Err())
	return replies[1].Text()
}

func (p dataPages) keepsTheCommandLinesDatabase() {
	p.inDB(0, "SET", "user:1", "zero")
	p.inDB(3, "SET", "user:1", "three")
	p.goTo("Command line")
	p.runLine("SELECT 3", "database 3")
	p.goTo("Keys")
	p.goTo("Command line")
	p.runLine("GET user:1", `"three"`)
	p.reload()
	p.runLine("DEL user:1", "(integer) 1")
	require.Equal(p.t, "zero", p.inDB(0, "GET", "user:1"))
	p.runLine("FLUSHDB", "Not run")
	p.see("dialog", "Selected database: 3")
	p.screenshot("data-command")
}

func (p dataPages) refusesAShiftedListElement() {
	p.n.Must("RPUSH", "jobs", "j1", "j2", "j3", "j4")
	p.goTo("Keys")
	p.openKey("jobs")
	p.n.Must("LPOP", "jobs")
	p.click(".value td button", "j2")
	p.see(".value .notice", "changed or moved")
	p.click(".value button", "Refresh")
	p.seeNo(".value td", "j1")
	p.click(".value td button", "j2")
	p.click("dialog button", "Remove…")
	p.see("dialog", "Key jobs in database 0Index 0: j2")
	p.screenshot("data-remove")
	p.n.Must("RPUSH", "jobs", "j5") // moves nothing
	p.submit("Remove")
	require.Equal(p.t, []string{"j3", "j4", "j5"}, p.n.MustReply("LRANGE", "jobs", 0, -1).Texts())
}

// The orders have equal parts, so the value at a path does not show whether the array has shifted.
func (p dataPages) refusesAShiftedArrayElement() {
	order := func(id int) string { return fmt.Sprintf(`{"id":%d,"count":1,"tags":["new"]}`, id) }
	shift := func() { p.n.Must("JSON.ARRINSERT", "orders", "$", 0, order(0)) }
	restore := func() {
		require.Equal(p.t, "["+order(0)+","+order(1)+","+order(2)+"]", p.n.MustReply("JSON.GET", "orders").Text())
		p.n.Must("JSON.DEL", "orders", "$[0]")
	}
	const count = `.json button[title='$[1]["count"]']`
	p.n.Must("JSON.SET", "orders", "$", "["+order(1)+","+order(2)+"]")
	p.goTo("Keys")
	p.openKey("orders")
	p.click(`.json summary:has([title='$[1]'])`, "")
	p.see(count, "")

	shift()
	p.click(count, "")
	p.see(".value .notice", "changed or moved")
	p.with(`.json summary:has([title='$[1]["tags"]']) button`, "Append", "el.click()")
	p.set("dialog textarea", `"late"`)
	p.click("dialog button", "Append")
	p.see("dialog .notice", "changed or moved")
	p.submit("Cancel")
	restore()

	p.click(count, "")
	p.click("dialog button", "Edit")
	p.set("dialog textarea", "5")
	shift()
	p.click("dialog button", "Save")
	p.see("dialog .notice", "changed or moved")
	restore()
	p.submit("Save")
	require.Equal(p.t, "[1,5]", p.n.MustReply("JSON.GET", "orders", "$[*].count").Text())
}

func (p dataPages) changesTheShownGroup() {
	p.n.Must("XADD", "events", "1-0", "f", "v")
	for _, group := range []string{"audit", "billing"} {
		p.n.Must("XGROUP", "CREATE", "events", group, "0")
		p.n.Must("XREADGROUP", "GROUP", group, "worker", "STREAMS", "events", ">")
	}
	p.goTo("Keys")
	p.openKey("events")
	p.see(".groups h2", "Consumers of audit")
	// The second click comes before the other group has loaded.
	p.with(".groups", "", `for (const text of ['billing', 'Acknowledge']) [...el.querySelectorAll('button')].find(b => b.textContent === text).click()`)
	p.submit("Acknowledge")
	require.Zero(p.t, p.n.MustReply("XPENDING", "events", "audit").Elems[0].Int)
	require.EqualValues(p.t, 1, p.n.MustReply("XPENDING", "events", "billing").Elems[0].Int)
}

func (p dataPages) showsAndKeepsTheTTL() {
	p.n.Must("SET", "session", "v", "EX", 8879)
	p.goTo("Keys")
	p.openKey("session")
	p.see("td", "2 h 27 min")
	p.see(".value small", "TTL 8,8")
	p.n.Must("EXPIRE", "session", 599) // stands for the time that passes
	expiry := p.n.MustReply("PEXPIRETIME", "session").Int
	p.click(".value button", "TTL")
	p.with("dialog input", "", "if (el.value > 599) return false")
	p.screenshot("data-ttl")
	p.submit("Save")
	require.Equal(p.t, expiry, p.n.MustReply("PEXPIRETIME", "session").Int)
}

func (p dataPages) usesOneDatabase() {
	p.inDB(0, "SET", "zero", "v")
	p.inDB(3, "SET", "three", "v")
	p.goTo("Keys")
	p.openKey("zero")
	p.enter("form [type=number]", "3")
	p.click("button", "New key")
	p.set("dialog [aria-label=Name]", "created")
	p.submit("Create")
	require.Equal(p.t, "1", p.inDB(3, "EXISTS", "created"))
	p.see("td", "three")
	p.see(".value small", "database 3")
}

func (p dataPages) opensAHotKeyInItsDatabase() {
	p.n.Must("HOTKEYS", "START", "METRICS", 2, "CPU", "NET")
	p.inDB(3, "MSET", "single", "only in three", "shared", "also in three")
	p.inDB(0, "SET", "shared", "in zero")
	p.n.Must("HOTKEYS", "STOP")
	p.goTo("Hot keys")
	p.click("td button", "single")
	p.see(".value pre", "only in three")
	p.click("td button", "shared")
	p.see(".value button", "Database 0")
	p.screenshot("data-hotkeys")
	p.click(".value button", "Database 3")
	p.see(".value pre", "also in three")
}

func (p dataPages) keepsTheListAndThePanelInAgreement() {
	p.n.Must("HSET", "hash", "last", "v")
	p.n.Must("MSET", "timed", "v", "tmp:1", "v", "theirs", "v", "big", "v", "sampled:1", "v")
	p.goTo("Keys")
	p.openKey("timed")
	p.click(".value button", "TTL")
	p.set("dialog input", "9059")
	p.submit("Save")
	p.see("tr.selected", "2 h 30 min")

	p.openKey("hash")
	p.click(".value td button", "last")
	p.click("dialog button", "Remove…")
	p.see("dialog h2", "Remove this element?")
	p.submit("Remove")
	p.see(".value", "The key was deleted")
	p.seeNo("td", "hash")

	p.n.Must("DEL", "theirs")
	p.click("td button", "theirs")
	p.see(".value .empty", "does not exist")
	p.seeNo("td", "theirs")

	p.openKey("tmp:1")
	p.set("[name=match]", "tmp:*")
	p.click("button", "Delete by pattern")
	p.see("dialog b", "1 key")
	p.set("[name=confirm]", "tmp:*")
	p.click("dialog button", "Delete")
	p.see("dialog .notice", "Done.")
	p.submit("Close")
	p.see(".value .empty", "does not exist")
	p.seeNo("td", "tmp:1")

	p.goTo("Big keys")
	p.click("form button", "Scan")
	p.openKey("big")
	p.screenshot("data-bigkeys")
	p.click(".value button", "Delete")
	p.submit("Delete")
	p.seeNo("td", "big")

	p.goTo("Memory")
	p.click(".usage button", "sampled:*")
	p.openKey("sampled:1")
	p.click(".value button", "Delete")
	p.submit("Delete")
	p.seeNo("td", "sampled:")
}

func (p dataPages) samplesUntilMostMemoryIsExplained() {
	p.n.Must("DEBUG", "POPULATE", 18_500, "small")
	// The large key needs a name that the scan reaches late.
	var late string
	for i := 0; late == ""; i++ {
		name := fmt.Sprint("large:", i)
		p.n.Must("SET", name, "")
		if strings.Contains(strings.Join(p.n.MustReply("SCAN", 0, "COUNT", 15_000).Elems[1].Texts(), " "), name) {
			p.n.Must("DEL", name)
		} else {
			late = name
		}
		require.Less(p.t, i, 1000)
	}
	p.n.Must("SETRANGE", late, 30<<20, "x")
	p.n.Must("ACL", "SETUSER", "default", "-randomkey") // a random draw could find the key by chance
	p.goTo("Memory")
	p.see(".usage tbody tr:first-child", "large:*")
	p.click(".usage button", "large:*")
	p.screenshot("data-memory")
}

func (p dataPages) suggestsAPatternAndSurvivesAReload() {
	p.inDB(2, "MSET", "user:1", "Ada", "other", "v")
	p.goTo("Keys")
	p.enter("form [type=number]", "2")
	p.set("[name=match]", "user:")
	p.click("form button", "Search")
	p.see(".empty", "matches only a whole name")
	p.screenshot("data-prefix")
	p.click(".empty button", "user:*")
	p.openKey("user:1")
	p.reload()
	p.see(".value pre", "Ada")
	p.see("tr.selected", "user:1")
	p.seeNo("td", "other")
	require.Equal(p.t, `"user:*"`, p.eval(`document.querySelector('[name=match]').value`))

	p.click("button", "Log out")
	p.with("body", "", `if (JSON.stringify(sessionStorage).includes('user:')) return false`)
}

func (p dataPages) offersOnlyPermittedChanges() {
	p.n.Must("ACL", "SETUSER", "reader", "on", ">pw", "~*", "&*", "+@read", "+@connection", "+info", "+pubsub")
	p.n.Must("ACL", "SETUSER", "app", "on", ">pw", "~app:*", "%R~*", "+@all", "-pexpire")
	p.n.Must("HSET", "app:1", "field", "v")
	p.n.Must("HSET", "other", "field", "v")
	buttons := func(selector string) string {
		return p.eval(`[...document.querySelectorAll(` + quote(selector) + `)].filter(b => !b.hidden).map(b => b.textContent).join()`)
	}
	p.click("button", "Log out")
	p.logIn("reader", "pw")
	p.goTo("Keys")
	p.openKey("other")
	require.Equal(p.t, `"Refresh"`, buttons(".value .spread button"))
	p.see("small", "read-only")
	p.seeNo("button", "New key")
	p.click(".value td button", "field")
	p.see("dialog", "field")
	require.Equal(p.t, `"Close"`, buttons("dialog .end button"))
	p.goTo("Command line")
	p.see(".badge", "read-only for this user")
	p.goTo("Pub/Sub")
	p.see(".totals", "channel")
	require.NotContains(p.t, buttons("form button"), "Publish")

	p.click("button", "Log out")
	p.logIn("app", "pw")
	p.goTo("Keys")
	p.see("button", "New key")
	p.openKey("other")
	require.Equal(p.t, `"Refresh"`, buttons(".value .spread button"))
	p.openKey("app:1")
	require.Equal(p.t, `"Add,Delete,Refresh"`, buttons(".value .spread button"))
}

func (p dataPages) showsTheIndexedFields() {
	p.n.Must("FT.CREATE", "hashes", "PREFIX", 1, "h:", "SCHEMA", "zone", "TAG", "absent", "TAG", "year", "NUMERIC")
	p.n.Must("FT.CREATE", "documents", "ON", "JSON", "PREFIX", 1, "j:", "SCHEMA", "$.z.city", "AS", "city", "TAG", "$.f1", "AS", "f1", "NUMERIC")
	var members []string
	for i := range 1000 {
		members = append(members, fmt.Sprintf(`"f%d":%d`, i, i))
		p.n.Must("HSET", "h:1", fmt.Sprint("f", i), i)
	}
	p.n.Must("HSET", "h:1", "zone", "east", "year", 1843)
	p.n.Must("JSON.SET", "j:1", "$", "{"+strings.Join(members, ",")+`,"z":{"city":"London"}}`)
	p.goTo("Indexes")
	p.click("td button", "hashes")
	p.click(".query button", "Search")
	p.see(".hits thead", "Keyzoneyearf")
	p.see(".hits tbody tr", "h:1east1843")
	p.screenshot("data-search")
	p.click("td button", "documents")
	p.click(".query button", "Search")
	p.see(".hits tbody tr", `j:1"London"102`)
}

func (p dataPages) filtersByTheShownText() {
	p.n.Must("DEBUG", "SLEEP", "0.02")
	p.goTo("Slow commands")
	p.see("td", "DEBUG SLEEP")
	p.enter("[type=search]", strings.Trim(p.eval(`document.querySelector('td.number').textContent`), `"`))
	p.see("td.number", "s")
	p.screenshot("data-slowlog")
	p.enter("[type=search]", fmt.Sprint(p.n.MustReply("SLOWLOG", "GET", 1).Elems[0].Elems[1].Int)) // the hidden Unix time
	p.see(".empty", "Nothing matches")

	_, err := p.n.Dial().Do("PING")
	require.NoError(p.t, err)
	p.goTo("Clients")
	p.see("td", "")
	p.enter("[type=search]", strings.Trim(p.eval(`document.querySelector('td:last-child').textContent`), `"`))
	p.see("td:last-child", "B")
	p.screenshot("data-clients")
}

// The two methods below run on the cluster of TestBrowserForDevelopers.

func (d developer) keepsTheCommandLinesNode() {
	other := d.write("SET", "{b}", "")
	d.goTo("Command line")
	d.enter("[aria-label=Node]", other.ID)
	d.goTo("Timeline")
	d.goTo("Command line")
	d.runLine("CLUSTER MYID", other.ID)
}

func (d developer) totalsAnIndex() {
	d.onPage("Indexes", func() {
		d.see("h2 small", "2 of 2")
		d.see("tbody tr", "people3 of 31,500")
	})
}
