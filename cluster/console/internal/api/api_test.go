package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
)

// These requests go straight to the handler; no socket is opened.
func TestAccess(t *testing.T) {
	type access struct {
		route, host, remote, header, password string
		certRequired                          bool
		want                                  int
	}
	cases := map[string]access{
		"local":                   {want: 200},
		"IPv6":                    {host: "[::1]:80", remote: "[::1]:9", want: 200},
		"unknown host":            {password: "pw", host: "other.test", want: 403},
		"unknown host, keys":      {route: "keys", host: "other.test", want: 403},
		"unknown host, topology":  {route: "overview", host: "other.test", want: 200},
		"listed host":             {password: "pw", host: "Console.test:80", want: 200},
		"same origin":             {header: "Origin http://localhost:80", want: 200},
		"another port":            {header: "Origin http://localhost:81", want: 403},
		"opaque origin":           {header: "Origin null", want: 403},
		"cross site":              {header: "Sec-Fetch-Site cross-site", want: 403},
		"remote, no password":     {remote: "192.0.2.1:9", want: 403},
		"remote guest":            {route: "stats", remote: "192.0.2.1:9", want: 401},
		"proxied, no password":    {header: "X-Forwarded-For 192.0.2.1", want: 403},
		"named, no password":      {host: "console.test", want: 403},
		"remote password":         {remote: "192.0.2.1:9", password: "pw", want: 200},
		"no certificate, remote":  {remote: "192.0.2.1:9", password: "pw", certRequired: true, want: 403},
		"no certificate, local":   {password: "pw", certRequired: true, want: 200},
		"no certificate, nopass":  {certRequired: true, want: 403},
		"oversized password":      {password: strings.Repeat("x", 5000), want: 400},
		"malformed JSON password": {password: `"`, want: 400},
	}
	for _, route := range []string{"keys", "value", "hotkeys", "slowlog", "clients", "names", "element", "groups", "group", "edit", "editgroup", "command",
		"locate", "rights", "json", "decode", "index", "search", "purge", "channels", "publish", "subscribe", "profile", "feed"} {
		cases[route+" without a login"] = access{route: route, want: 401}
	}
	for name, c := range cases {
		users := acl.NewList()
		users.RequirePass(c.password)
		settings := func() Settings { return Settings{Hosts: []string{"console.test"}, CertRequired: c.certRequired} }
		r := httptest.NewRequest(http.MethodPost, "/api/"+cmp.Or(c.route, "login"), strings.NewReader(`{"password":"`+c.password+`"}`))
		r.Host, r.RemoteAddr = cmp.Or(c.host, "localhost:80"), cmp.Or(c.remote, "127.0.0.1:9")
		if key, value, ok := strings.Cut(c.header, " "); ok {
			r.Header.Set(key, value)
		}
		w := httptest.NewRecorder()
		New(Backend{Settings: settings, Users: users}, nil, nil).ServeHTTP(w, r)
		require.Equal(t, c.want, w.Code, "%s: %s", name, w.Body)
	}
}

// The console has no address to dial here, so status 502 means that a request passed every guard.
func TestWriteGuards(t *testing.T) {
	for _, route := range []string{"edit", "editgroup", "command", "publish"} {
		for name, c := range map[string]struct {
			writes, noSession bool
			header            string
			want              int
		}{
			"enabled":        {writes: true, want: 502},
			"disabled":       {want: 403},
			"guest":          {writes: true, noSession: true, want: 401},
			"cross site":     {writes: true, header: "Sec-Fetch-Site cross-site", want: 403},
			"sibling site":   {writes: true, header: "Sec-Fetch-Site same-site", want: 403},
			"another origin": {writes: true, header: "Origin http://localhost:81", want: 403},
		} {
			handler := New(Backend{
				Settings: func() Settings { return Settings{Writes: c.writes, SelfTLS: true} }, Users: acl.NewList(),
				Describe: func([][]byte) (Command, error) { return Command{Name: "set"}, nil },
			}, nil, nil)
			post := func(route, token, header string) *httptest.ResponseRecorder {
				r := httptest.NewRequest(http.MethodPost, "/api/"+route, strings.NewReader(`{"line":"SET a b","action":"create"}`))
				r.Host, r.RemoteAddr = "localhost:80", "127.0.0.1:9"
				r.Header.Set("Sextant-Session", token)
				if key, value, ok := strings.Cut(header, " "); ok {
					r.Header.Set(key, value)
				}
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, r)
				return w
			}
			var login loginReply
			if !c.noSession {
				require.NoError(t, json.Unmarshal(post("login", "", "").Body.Bytes(), &login))
			}
			w := post(route, login.Token, c.header)
			require.Equal(t, c.want, w.Code, "%s, %s: %s", route, name, w.Body)
		}
	}
}

func TestFormatReply(t *testing.T) {
	bulk := func(s string) resp.Value { return resp.Value{Kind: resp.KindBulk, Str: []byte(s)} }
	array := func(elems ...resp.Value) resp.Value { return resp.Value{Kind: resp.KindArray, Elems: elems} }
	require.Equal(t, `1) "a\"\xff\n"`+"\n2) 1) (integer) 7\n   2) (nil)\n3) (empty array)",
		formatReply(array(bulk("a\"\xff\n"), array(resp.Value{Kind: resp.KindInt, Int: 7}, resp.Value{Kind: resp.KindNull}), array())))
	large := formatReply(bulk(strings.Repeat("x", 4*maxOutputBytes)))
	require.Less(t, len(large), maxOutputBytes+100)
	require.Contains(t, large, "limited to 256 KiB")
}

func TestSessionsExpireAndAreBounded(t *testing.T) {
	var s sessions
	start := time.Now()
	valid := func(token string, after time.Duration) bool { _, ok := s.find(token, start.Add(after)); return ok }
	require.False(t, valid(s.start(guest, start), sessionIdle+1))
	busy := s.start(guest, start)
	for after := sessionIdle; after <= sessionLifetime; after += sessionIdle {
		require.True(t, valid(busy, after))
	}
	require.False(t, valid(busy, sessionLifetime+1))
	oldest := s.start(guest, start)
	for range maxSessions {
		s.start(guest, start)
	}
	require.False(t, valid(oldest, 0))
}

func TestOnlyLinkedMembersAreDialed(t *testing.T) {
	m := member{node: &topology.Node{IP: "127.0.0.1", Port: 1, TLSPort: 2, Linked: true}}
	target, err := endpoint(m, Settings{PreferTLS: true, TLS: &tls.Config{}})
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:2", target.Addr)
	require.NotNil(t, target.TLS)
	require.True(t, redirectsTo("ASK 5 127.0.0.1:2", m))
	require.False(t, redirectsTo("ASK 5 127.0.0.1:22", m))
	m.node.Linked = false
	_, err = endpoint(m, Settings{})
	require.ErrorIs(t, err, errUnreachable)
}

func TestHungNodeLeavesConnectionsForOthers(t *testing.T) {
	var l connLimiter
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for range maxConnsPerNode {
		require.NoError(t, l.acquire(expired, "hung"))
	}
	require.ErrorIs(t, l.acquire(expired, "hung"), errTimeout)
	require.NoError(t, l.acquire(expired, "other"))
	go l.release("hung")
	require.NoError(t, l.acquire(t.Context(), "hung"))
}

func TestMergeHistograms(t *testing.T) {
	var reply resp.Value
	for name, cumulative := range map[string][]int64{"get": {1, 5, 4, 7}, "set": {4, 3}, "cluster|nodes": {64, 9}} {
		var buckets resp.Value
		for _, n := range cumulative {
			buckets.Elems = append(buckets.Elems, resp.Value{Int: n})
		}
		reply.Elems = append(reply.Elems, resp.Value{Str: []byte(name)}, resp.Value{Elems: []resp.Value{{Str: []byte("histogram_usec")}, buckets}})
	}
	require.Equal(t, map[int64]int64{1: 5, 4: 5}, mergeHistograms(reply))
}

// Escaped text is printable, and no two keys share it.
func FuzzEscape(f *testing.F) {
	for _, seed := range []string{"", `\x00`, "\x00\xff\n\r\t", "a\u202eb", "\ufffd€\"<b>"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		text := escape([]byte(raw))
		require.False(t, strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }))
		back, err := strconv.Unquote(`"` + strings.ReplaceAll(text, `"`, `\"`) + `"`)
		require.NoError(t, err)
		require.Equal(t, raw, back)
	})
}
