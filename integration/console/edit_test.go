//go:build integration

package console_test

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// open loads an element as the editor does, and returns the request that changes it.
func (s session) open(typ, key, id string) request {
	in := request{Type: typ, Key: []byte(key), ID: []byte(id)}
	loaded := fetch[struct {
		Value   []byte
		Version string
	}](s, "element", in)
	in.Value, in.Version = loaded.Value, loaded.Version
	return in
}

func (s session) change(in request, action, value string) int {
	in.Action, in.Value = action, []byte(value)
	return s.status("edit", in)
}

type commandReply struct {
	Output          string
	Failed, Confirm bool
}

func (s session) run(line string) commandReply {
	return fetch[commandReply](s, "command", request{Line: line})
}

func startWritable(t *testing.T, directives ...string) (*node, session) {
	n := startNode(t, client.Options{}, append(directives, "--http-console-writes", "yes")...)
	return n, n.login("", "")
}

func TestEditsKeepBytesAndExpiriesAndDetectConflicts(t *testing.T) {
	t.Parallel()
	n, s := startWritable(t)
	const key, id, old, edited, expiry = "k\xff\x00", "\xfe\r\n", "\x00\xc3\r\n", "\xff\\x00\r", "9999999999999"
	for _, c := range []struct {
		typ, id, old, edited string
		write, read          []string // "?" in write stands for the value
	}{
		{"string", "", old, edited, []string{"SET", key, "?", "KEEPTTL"}, []string{"GET", key}},
		{"hash", id, old, edited, []string{"HSETEX", key, "KEEPTTL", "FIELDS", "1", id, "?"}, []string{"HGET", key, id}},
		{"list", "0", old, edited, []string{"LPUSH", key, "?"}, []string{"LINDEX", key, "0"}},
		{"zset", id, "1.5", "2.5", []string{"ZADD", key, "?", id}, []string{"ZSCORE", key, id}},
	} {
		write := func(value string) {
			n.Must(strings.Split(strings.Replace(strings.Join(c.write, " "), "?", value, 1), " "))
		}
		write(c.old)
		n.Must("PEXPIREAT", key, expiry)
		if c.typ == "hash" {
			n.Must("HPEXPIREAT", key, expiry, "FIELDS", "1", id)
		}
		in := s.open(c.typ, key, c.id)
		require.Equal(t, c.old, string(in.Value))
		require.Equal(t, http.StatusOK, s.change(in, "replace", c.edited), c.typ)
		require.Equal(t, c.edited, n.MustReply(c.read).Text())
		require.Equal(t, expiry, n.MustReply("PEXPIRETIME", key).Text(), c.typ)
		if c.typ == "hash" {
			require.Equal(t, []string{expiry}, n.MustReply("HPEXPIRETIME", key, "FIELDS", "1", id).Texts())
		}

		in = s.open(c.typ, key, c.id)
		write("7")
		require.Equal(t, http.StatusConflict, s.change(in, "replace", c.old), c.typ)
		if c.typ != "string" {
			require.Equal(t, http.StatusConflict, s.change(in, "remove", ""), c.typ)
		}
		require.Equal(t, "7", n.MustReply(c.read).Text())
		require.Equal(t, http.StatusOK, s.change(in, "delete", ""))
		require.Equal(t, http.StatusNotFound, s.change(in, "replace", c.old), "an edit does not restore a deleted key")
	}

	n.Must("SETRANGE", "large", "600000", "x")
	large := s.open("string", "large", "")
	require.Equal(t, http.StatusRequestEntityTooLarge, s.change(large, "replace", string(large.Value)))
	require.EqualValues(t, 600001, n.MustReply("STRLEN", "large").Int)

	n.Must("RPUSH", "list", "a", "b", "a")
	require.Equal(t, http.StatusOK, s.change(s.open("list", "list", "2"), "remove", ""))
	require.Equal(t, []string{"a", "b"}, n.MustReply("LRANGE", "list", "0", "-1").Texts())
	require.Equal(t, http.StatusConflict, s.change(request{Type: "hash", Key: []byte("list")}, "delete", ""), "the type has changed")

	ttl := request{Type: "list", Key: []byte("list"), Version: "-1", TTL: 3_600_000}
	require.Equal(t, http.StatusOK, s.change(ttl, "expire", ""))
	require.Positive(t, n.MustReply("TTL", "list").Int)
	require.Equal(t, http.StatusConflict, s.change(ttl, "expire", ""))
	ttl.TTL, ttl.Version = 0, fetch[struct{ Expiry string }](s, "value", ttl).Expiry
	require.Equal(t, http.StatusOK, s.change(ttl, "expire", ""))
	require.EqualValues(t, -1, n.MustReply("TTL", "list").Int)

	for typ, unique := range map[string]bool{"string": true, "hash": true, "set": true, "zset": true, "list": false, "stream": false} {
		in := request{Type: typ, Key: []byte("new " + typ), ID: []byte(id), TTL: 3_600_000}
		require.Equal(t, http.StatusOK, s.change(in, "create", "1"), typ)
		require.Equal(t, typ, n.MustReply("TYPE", "new "+typ).Text())
		require.Positive(t, n.MustReply("TTL", "new "+typ).Int)
		require.Equal(t, http.StatusConflict, s.change(in, "create", "2"), typ)
		require.Equal(t, map[bool]int{true: http.StatusConflict, false: http.StatusOK}[unique], s.change(in, "add", "2"), typ)
	}
	require.Equal(t, http.StatusOK, s.change(s.open("set", "new set", id), "remove", ""))
	require.Zero(t, n.MustReply("EXISTS", "new set").Int)
}

// Of three edits of one version, exactly one succeeds, also while another client writes other fields without pause.
func TestConcurrentEdits(t *testing.T) {
	t.Parallel()
	n, s := startWritable(t)
	n.Must("HSET", "h", "counter", "0")
	count := 0
	race := func() {
		for range 10 {
			count++
			in := s.open("hash", "h", "counter")
			in.Action, in.Value = "replace", []byte(strconv.Itoa(count))
			statuses := make([]int, 3)
			var wg sync.WaitGroup
			for j := range statuses {
				wg.Go(func() { statuses[j] = s.status("edit", in) })
			}
			wg.Wait()
			require.ElementsMatch(t, []int{http.StatusOK, http.StatusConflict, http.StatusConflict}, statuses)
			require.Equal(t, strconv.Itoa(count), n.MustReply("HGET", "h", "counter").Text())
		}
	}
	race()

	writer, err := client.Dial(t.Context(), n.Addr(), client.Options{})
	require.NoError(t, err)
	defer func() { _ = writer.Close() }()
	batch := slices.Repeat([][]string{{"HINCRBY", "h", "busy", "1"}, {"XADD", "s", "MAXLEN", "1000000", "*", "f", "v"}}, 5)
	first := n.MustReply("XADD", "s", "*", "f", "v").Text()
	go func() {
		for {
			if _, err := writer.Pipeline(batch); err != nil {
				return
			}
		}
	}()
	race()
	require.Equal(t, http.StatusOK, s.change(request{Type: "hash", Key: []byte("h"), ID: []byte("new")}, "add", "v"))
	require.Equal(t, http.StatusOK, s.change(request{Type: "hash", Key: []byte("h"), Version: "-1", TTL: 3_600_000}, "expire", ""))
	require.Equal(t, http.StatusOK, s.change(s.open("stream", "s", first), "remove", ""))
	require.Empty(t, n.MustReply("XRANGE", "s", first, first).Elems)
	require.Equal(t, http.StatusOK, s.change(request{Type: "hash", Key: []byte("h")}, "delete", ""))
	require.True(t, n.MustReply("HGET", "h", "new").IsNull())
}

func TestWritesNeedTheDirectiveAndTheACL(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{Password: "secret"}, "--enable-debug-command", "local", "--enable-protected-configs", "local",
		"--rename-command", "TIME", "CLOCK", "--rename-command", "FLUSHDB", "TIME")
	n.Must("MSET", "app:1", "a", "other", "b")
	n.Must("ACL", "SETUSER", "app", "on", ">pw", "~app:*", "%R~*", "+@all")
	n.Must("ACL", "SETUSER", "nomulti", "on", ">pw", "~*", "+@all", "-multi")
	admin, app := n.login("", "secret"), n.login("app", "pw")
	status := func(s session, line string) int { return s.status("command", request{Line: line, Confirmed: true}) }

	for _, line := range []string{
		"SET a b", "getdel other", "FLUSHALL", "TIME", `EVAL "return 1" 0`, "CONFIG SET http-console-writes yes", "ACL SETUSER x",
		"PUBLISH a b", "CLIENT KILL ID 1", "SHUTDOWN", "SORT a STORE b", "DEBUG SLEEP 0",
		`EVAL_RO "return redis.call('SLOWLOG', 'RESET')" 0`, "EVALSHA_RO 0 0", "FCALL_RO f 0",
		"ACL LOG reset", "CLUSTER MIGRATION CANCEL ALL", "CLUSTER VOTERS AUTO",
	} {
		require.Equal(t, http.StatusForbidden, status(admin, line), line)
	}
	require.Equal(t, http.StatusForbidden, admin.change(admin.open("string", "other", ""), "delete", ""))
	require.Equal(t, `"b"`, admin.run(`get "\x6fther"`).Output)
	require.Contains(t, admin.run("INFO server").Output, "\nredis_version:")
	for _, line := range []string{"ACL LOG", "ACL LOG 1", "CLUSTER TRANSACTIONS", "CLUSTER MIGRATION STATUS ALL", "CLUSTER VOTERS"} {
		require.Equal(t, http.StatusOK, status(admin, line), line)
	}
	require.True(t, admin.run("NOSUCH").Failed)
	require.True(t, admin.run("KEYS *").Confirm)

	n.Must("CONFIG", "SET", "http-console-writes", "yes")
	for _, line := range []string{"", `GET "a`, "SUBSCRIBE a", "MULTI", "MONITOR", "AUTH app pw"} {
		require.Equal(t, http.StatusBadRequest, status(admin, line), line)
	}
	require.Equal(t, `"app"`, app.run("ACL WHOAMI").Output)
	require.Contains(t, app.run("SET other c").Output, "NOPERM")
	require.Equal(t, http.StatusForbidden, app.change(app.open("string", "other", ""), "replace", "c"))
	require.Equal(t, http.StatusOK, app.change(app.open("string", "app:1", ""), "replace", "c"))
	require.Equal(t, http.StatusForbidden, n.login("nomulti", "pw").change(admin.open("string", "other", ""), "replace", "c"))
	require.True(t, admin.run("FLUSHALL").Confirm)
	require.Equal(t, []string{"c", "b"}, n.MustReply("MGET", "app:1", "other").Texts())

	remote := admin
	remote.proxied = true
	for _, line := range []string{"DEBUG SLEEP 0", "CONFIG SET maxmemory 0 DBfilename x.rdb"} {
		require.Equal(t, http.StatusForbidden, status(remote, line), line)
		require.Equal(t, "OK", fetch[commandReply](admin, "command", request{Line: line, Confirmed: true}).Output)
	}
	require.Equal(t, http.StatusOK, status(remote, "CONFIG SET maxmemory 0"))
}

func TestConsumerGroups(t *testing.T) {
	t.Parallel()
	n, s := startWritable(t)
	n.Must("EVAL", `for i = 1, 200 do redis.call('XADD', 's', i, 'f', 'v') end`, "0")
	const group = "g\xff"
	in := request{Key: []byte("s"), Group: []byte(group), Consumer: []byte("second")}
	change := func(action, entry string) {
		in.Action, in.Entry = action, entry
		require.Equal(t, http.StatusOK, s.status("editgroup", in), action)
	}
	type info struct {
		Name                    string
		Consumers, Pending, Lag int
	}
	groups := func() []info { return fetch[struct{ Groups []info }](s, "groups", in).Groups }
	type page struct {
		Consumers []info
		Pending   []struct{ ID, Consumer string }
		Next      string
	}
	change("create", "0")
	n.Must("XREADGROUP", "GROUP", group, "first", "COUNT", "150", "STREAMS", "s", ">")
	change("ack", "1-0")
	change("claim", "2-0")
	require.Equal(t, []info{{`g\xff`, 2, 149, 50}}, groups())
	first := fetch[page](s, "group", in)
	require.Equal(t, []info{{Name: "first", Pending: 148}, {Name: "second", Pending: 1}}, first.Consumers)
	require.Equal(t, "second", first.Pending[0].Consumer)
	in.Cursor = first.Next
	require.Len(t, append(first.Pending, fetch[page](s, "group", in).Pending...), 149)
	change("delconsumer", "")
	change("setid", "$")
	require.Equal(t, []info{{`g\xff`, 1, 148, 0}}, groups())
	change("destroy", "")
	require.Empty(t, groups())
}

func TestNamesComeInBoundedBatches(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{}, "--enable-debug-command", "yes")
	n.Must("DEBUG", "POPULATE", "100000")
	n.Must("ACL", "SETUSER", "app", "on", ">pw", "~key:1*", "+@read")
	type page struct {
		Keys   [][]byte
		Cursor string
	}
	s := n.login("", "")
	batch := fetch[[]result[page]](s, "names", request{})[0].Data
	require.InDelta(t, 10_500, len(batch.Keys), 500)
	require.NotEqual(t, "0", fetch[[]result[page]](s, "names", request{Match: "none*"})[0].Data.Cursor, "a scan without matches stops too")
	visible := fetch[[]result[page]](n.login("app", "pw"), "names", request{})[0].Data.Keys
	require.NotEmpty(t, visible)
	for _, key := range visible {
		require.Regexp(t, "^key:1", string(key))
	}
}

func TestHistoryHasHitsCPUAndEvictions(t *testing.T) {
	t.Parallel()
	n := startNode(t, client.Options{}, "--maxmemory-policy", "allkeys-random")
	proc.Await(t, "a sample with hits, misses and evictions", func() bool {
		n.Must("CONFIG", "SET", "maxmemory", "0")
		n.Must("SET", "k", "v")
		n.Must("MGET", "k", "missing")
		n.Must("CONFIG", "SET", "maxmemory", "1")
		for _, sample := range fetch[[]result[[]map[string]float64]](session{node: n}, "history", request{})[0].Data {
			if sample["hits_per_sec"] > 0 && sample["misses_per_sec"] > 0 && sample["evictions_per_sec"] > 0 && sample["cpu_percent"] > 0 {
				return true
			}
		}
		return false
	})
	require.NotContains(t, n.Must("INFO", "everything"), "sample0")
}
