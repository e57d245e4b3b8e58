//go:build integration

package console_test

import (
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

type named struct{ Name string }

// keys follows a scan to its end.
func (s session) keys(in request) (names []string) {
	for in.Cursors == nil || len(in.Cursors) > 0 {
		results := fetch[[]result[struct {
			Keys   []named
			Cursor string
		}]](s, "keys", in)
		in.Cursors = map[string]string{}
		for _, r := range results {
			require.Empty(s.T, r.Error)
			for _, k := range r.Data.Keys {
				names = append(names, k.Name)
			}
			if r.Data.Cursor != "0" {
				in.Cursors[r.ID] = r.Data.Cursor
			}
		}
	}
	return names
}

// column reads one column of all pages of a key.
func (s session) column(key string, index int) (cells []string, pages int) {
	for cursor := ""; pages == 0 || cursor != ""; pages++ {
		page := fetch[struct {
			Rows [][]string
			Next string
		}](s, "value", request{Key: []byte(key), Cursor: cursor})
		for _, row := range page.Rows {
			cells = append(cells, row[index])
		}
		cursor = page.Next
	}
	return cells, pages
}

func TestEveryTypeIsPaged(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{})
	n.Must("EVAL", `for i = 1, 600 do
		local m = 'm' .. i
		redis.call('RPUSH', 'list', m); redis.call('SADD', 'set', m); redis.call('HSET', 'hash', i, m)
		redis.call('ZADD', 'zset', i, m); redis.call('XADD', 'stream', '*', 'f', m); redis.call('SET', m, '')
	end
	redis.call('SELECT', 3); redis.call('SET', '', '')`, "0")
	var want []string
	for i := range 600 {
		want = append(want, "m"+strconv.Itoa(i+1))
	}
	s := n.login("", "")
	for key, index := range map[string]int{"list": 1, "set": 0, "hash": 1, "zset": 1, "stream": 1} {
		cells, pages := s.column(key, index)
		for i := range cells {
			cells[i] = strings.TrimPrefix(cells[i], "f ")
		}
		require.ElementsMatch(t, want, cells, key)
		require.Greater(t, pages, 1, key)
	}
	text := strings.Repeat("€", 100_000) // pages must end between characters
	n.Must("SET", "\xff\x00", text)
	parts, pages := s.column("\xff\x00", 0)
	require.Equal(t, text, strings.Join(parts, ""))
	require.Greater(t, pages, 1)

	require.ElementsMatch(t, want, s.keys(request{Match: "m*"}))
	require.Equal(t, []string{"zset"}, s.keys(request{Type: "zset"}))
	require.Equal(t, []string{""}, s.keys(request{DB: 3}))
	require.Equal(t, `\xff\x00`, s.keys(request{Biggest: true})[0])
	require.Equal(t, http.StatusNotFound, s.status("value", request{Key: []byte("missing")}))
	require.Equal(t, http.StatusBadRequest, s.status("value", request{Key: []byte("list"), Cursor: "-1"}))

	n.Must("EVAL", `for i = 1, 40 do redis.call('RPUSH', 'large', string.rep('x', 500000)) end`, "0")
	cells, pages := s.column("large", 1)
	require.Len(t, cells, 40)
	require.Greater(t, pages, 10, "a page has about 1 MiB")
	require.Less(t, len(cells[0]), 3000)
}

func TestPermissions(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{Password: "secret"}, "--slowlog-log-slower-than", "0")
	n.Must("ACL", "SETUSER", "app", "on", ">pw", "~app:*", "%W~drop:*", "+@read", "+hotkeys")
	anonymous, app, admin := session{node: n}, n.login("app", "pw"), n.login("", "secret")
	proc.Await(t, "a measurement includes the write", func() bool {
		require.Equal(t, http.StatusOK, app.status("hotkeys", request{Start: true}))
		n.Must("MSET", "app:1", "a", "drop:1", "b", "other", "c")
		return len(fetch[[]result[struct{ Net []named }]](admin, "hotkeys", request{})[0].Data.Net) == 3
	})

	require.Equal(t, http.StatusUnauthorized, anonymous.status("stats", request{}))
	proc.Await(t, "the failed login is logged", func() bool {
		require.Equal(t, http.StatusUnauthorized, anonymous.status("login", request{User: "app", Password: "wrong"}))
		return len(n.MustReply("ACL", "LOG").Elems) > 0
	})
	require.Equal(t, []string{"app:1"}, app.keys(request{}))
	require.Len(t, n.MustReply("ACL", "LOG").Elems, 1, "hidden keys are not logged")
	require.Equal(t, []named{{"app:1"}}, fetch[[]result[struct{ Net []named }]](app, "hotkeys", request{})[0].Data.Net)
	for key, want := range map[string]int{"app:1": http.StatusOK, "drop:1": http.StatusForbidden, "other": http.StatusForbidden} {
		require.Equal(t, want, app.status("value", request{Key: []byte(key)}), key)
	}
	for _, route := range []string{"slowlog", "clients", "stats"} {
		require.Contains(t, fetch[[]result[struct{}]](app, route, request{})[0].Error, "NOPERM", route)
	}
	type slow struct{ Command string }
	require.Contains(t, fetch[[]result[[]slow]](admin, "slowlog", request{})[0].Data, slow{"MSET app:1 a drop:1 b other c"})

	n.Must("ACL", "SETUSER", "app", "resetpass", ">new")
	require.Equal(t, http.StatusUnauthorized, app.status("keys", request{}))
	require.Equal(t, http.StatusOK, admin.status("logout", request{}))
	require.Equal(t, http.StatusUnauthorized, admin.status("keys", request{}))
}

func TestUsersWhoMayNotPreviewSeeWholeValues(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{})
	n.Must("FT.CREATE", "books", "SCHEMA", "title", "TEXT")
	n.Must("HSET", "book", "title", "Emma")
	n.Must("ACL", "SETUSER", "scanner", "on", ">pw", "~*", "+type", "+pttl", "+hscan")
	n.Must("ACL", "SETUSER", "searcher", "on", ">pw", "~*", "+@search")
	want := [][]string{{"title", "Emma"}}

	page := fetch[struct{ Rows [][]string }](n.login("scanner", "pw"), "value", request{Key: []byte("book")})
	require.Equal(t, want, page.Rows)

	type hit struct{ Fields [][]string }
	found := fetch[struct{ Hits []hit }](n.login("searcher", "pw"), "search", request{Index: []byte("books"), Query: "*"})
	require.Equal(t, []hit{{want}}, found.Hits)
}

func TestTLSClusterWithMigrationAndHungNode(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	files, config := ca.Files(t.TempDir(), "node"), ca.Config("browser")
	client.Trust(config, config.RootCAs)
	nodes := startCluster(t, 0, client.Options{TLS: config}, []string{"--tls", "--cert", files.Cert, "--key", files.Key, "--cacert", files.CA},
		"--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA, "--tls-cluster", "yes", "--http-console-writes", "yes")
	source := write(t, nodes, "MSET", "{b}1", "moved", "{b}2", "x", "{b}3", "x")
	target, other := write(t, nodes, "SET", "c", "x"), write(t, nodes, "SET", "a", "x")
	s := other.login("", "")
	source.Must("CONFIG", "SET", "availability-zone", "east")
	proc.Await(t, "the new zone is assessed", func() bool {
		return slices.Contains(fetch[struct{ Tolerance struct{ Zones []named } }](s, "overview", request{}).Tolerance.Zones, named{"east"})
	})
	const slot = "3300" // of {b}
	inSlot := func(metric string, in request) (sum int) {
		for _, r := range fetch[[]result[map[string]map[string]int]](s, "slots", in) {
			sum += r.Data[metric][slot]
		}
		return sum
	}
	source.Must("CONFIG", "SET", "cluster-slot-stats-enabled", "yes")
	require.Equal(t, 3, inSlot("key-count", request{}))
	require.Regexp(t, `slot-stats:calls=\d\d`, source.Must("INFO", "commandstats"), "the slots are read in steps")
	require.Zero(t, inSlot("memory-bytes", request{}), "keys are sampled only on request")
	require.Positive(t, inSlot("memory-bytes", request{Memory: true}))

	target.Must("CLUSTER", "SETSLOT", slot, "IMPORTING", source.ID)
	source.Must("CLUSTER", "SETSLOT", slot, "MIGRATING", target.ID)
	host, port, _ := net.SplitHostPort(target.Addr())
	source.Must("MIGRATE", host, port, "{b}1", "0", "30000")
	require.ElementsMatch(t, []string{"a", "c", "{b}1", "{b}2", "{b}3"}, s.keys(request{}))
	cells, _ := s.column("{b}1", 0)
	require.Equal(t, []string{"moved"}, cells)
	for _, key := range []string{"{b}1", "{b}2"} { // on the target and on the source
		require.Equal(t, http.StatusOK, s.change(s.open("string", key, ""), "replace", "edited"))
		require.Equal(t, `"edited"`, s.run("GET "+key).Output)
	}
	require.Contains(t, fetch[commandReply](s, "command", request{Line: "GET c", Node: source.ID}).Output, "MOVED")

	type move struct {
		Slots string
		Done  int `json:"keys_done"`
		Left  int `json:"keys_left"`
	}
	stats := func() map[string]result[struct{ Migrations []move }] {
		byAddr := map[string]result[struct{ Migrations []move }]{}
		for _, r := range fetch[[]result[struct{ Migrations []move }]](s, "stats", request{}) {
			byAddr[r.Addr] = r
		}
		return byAddr
	}
	proc.Await(t, "both ends report the move", func() bool {
		now := stats()
		return slices.Equal(now[source.Addr()].Data.Migrations, []move{{slot, 0, 2}}) && slices.Equal(now[target.Addr()].Data.Migrations, []move{{slot, 1, 0}})
	})
	target.Freeze()
	s.expectTimeouts = true
	proc.Await(t, "only the hung node is missing", func() bool {
		now := stats()
		return now[target.Addr()].Error != "" && now[source.Addr()].Error == "" && now[other.Addr()].Error == ""
	})
}
