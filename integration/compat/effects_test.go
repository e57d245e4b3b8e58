//go:build integration

package compat

import (
	"bufio"
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

const pcall = "return redis.pcall(unpack(ARGV))"

// wrap has the calls of a sequence made in another way: by a script, or in transactions.
func (g *generator) wrap(seq [][]string) (out [][]string) {
	how := g.rand.IntN(3)
	for i, call := range seq {
		cmd := entryOf(call)
		last := i == len(seq)-1 && call[0] == "DEBUG"
		switch {
		case how == 0 || i < 3 || last || cmd == nil:
		case how == 1 && cmd.Flags&(command.NoScript|command.Blocking) == 0:
			call = append([]string{"EVAL", pcall, "0"}, call...)
		}
		if last && how == 2 {
			out = append(out, []string{"EXEC"})
		}
		out = append(out, call)
		if i == 2 && how == 2 {
			out = append(out, []string{"MULTI"})
		}
	}
	return out
}

// The calls of generated sequences answer the same when a script or a transaction makes them.
func TestWrappedSequences(t *testing.T) {
	ours, theirs := both(t)
	g := newGenerator(t, *seed)
	a, b := ours.dial(t), theirs.dial(t)
	bad := 0
	for n := range *sequences {
		seq := g.wrap(g.sequence())
		if throughEndpoint(t) {
			seq = withoutSharedChanges(seq)
		}
		got, want := a.do(t, seq), b.do(t, seq)
		// After a tolerated difference the users may differ, and FLUSHALL does not remove them.
		dropUsers := [][]string{{"RESET"}, {"ACL", "DELUSER", "alice", "bob", "carol"}}
		if string(a.do(t, dropUsers)[1]) != string(b.do(t, dropUsers)[1]) {
			t.Logf("users differ after sequence %d\n%s", n, show(seq, got, want))
		}
		var inside [][]string // calls that EXEC will answer
		for i, call := range seq {
			if i >= len(got) || i >= len(want) {
				break
			}
			if strings.EqualFold(call[0], "MULTI") && got[i][0] == '+' {
				inside = nil
			}
			if queued(got[i]) {
				inside = append(inside, call)
			}
			if len(call) > 3 && call[1] == pcall {
				call = call[3:]
			}
			if strings.EqualFold(call[0], "EXEC") && got[i][0] == '*' && want[i][0] == '*' {
				x, y := elements(got[i]), elements(want[i])
				same := len(x) == len(y) && len(x) == len(inside)
				for k := 0; same && k < len(x); k++ {
					same = equal(inside[k], x[k], y[k])
				}
				if same && !slices.EqualFunc(x, y, func(a, b []byte) bool { return a[0] == '-' || b[0] != '-' }) {
					break // 7.0 has refused a later option, so the data differs from here on
				}
				if same {
					continue
				}
			}
			if strings.EqualFold(call[0], "XINFO") && got[i][0] == want[i][0] {
				continue
			}
			if equal(call, got[i], want[i]) {
				if want[i][0] == '-' && got[i][0] != '-' {
					break
				}
				continue
			}
			bad++
			assert.Fail(t, "replies differ", "seed %d, sequence %d\n%s", *seed, n, show(seq[:i+1], got, want))
			break
		}
		if bad == 20 {
			t.Fatal("too many differences")
		}
	}
}

// Generated sequences fire the same keyspace events in the same order.
func TestSequencesNotify(t *testing.T) {
	ours, theirs := both(t)
	var callers, hearers [2]*client
	for i, s := range [2]*side{ours, theirs} {
		callers[i], hearers[i] = s.dial(t), s.dial(t)
		callers[i].do(t, [][]string{{"CONFIG", "SET", "notify-keyspace-events", "EAmn"}})
		hearers[i].do(t, [][]string{{"PSUBSCRIBE", "*"}})
	}
	g := newGenerator(t, *seed)
	for n, bad := 0, 0; n < *sequences && bad < 20; n++ {
		seq := g.sequence()
		if throughEndpoint(t) { // the entry node's own messages are not ordered with the markers
			seq = slices.DeleteFunc(seq, func(call []string) bool { return strings.EqualFold(call[0], "PUBLISH") })
		}
		var calls [][]string
		for _, call := range seq {
			calls = append(calls, call, marker(t, "next"))
		}
		var replies, effects [2][][]byte
		for i, c := range callers {
			replies[i] = c.do(t, append(calls, []string{"RESET"}, marker(t, "end")))
			effects[i] = effectsOf(t, hearers[i])
		}
		for i, call := range seq {
			if i >= len(effects[0]) || i >= len(effects[1]) { // the rest waits for EXEC
				break
			}
			a, b := replies[0][2*i], replies[1][2*i]
			if a[0] != b[0] || !equal(call, a, b) || strings.EqualFold(call[0], "XREAD") && slices.Contains(call, "+") {
				break // of later than 7.0, or by chance
			}
			if x, y := effects[0][i], effects[1][i]; string(x) != string(y) {
				bad++
				t.Errorf("seed %d, sequence %d: effects of %q, answered %q\n%s\nours:  %s\nredis: %s", *seed, n, call, a, show(seq[:i], nil, nil), x, y)
				break
			}
		}
	}
}

// effectsOf is what was published until "end", joined between one "next" and another. Redis 7.0 makes a consumer only when there is
// something for it.
func effectsOf(t *testing.T, c *client) (all [][]byte) {
	require.NoError(t, c.SetDeadline(time.Now().Add(proc.Patience)))
	for at := []byte(nil); ; {
		m, err := readReply(c.in, nil)
		require.NoError(t, err)
		switch words := elements(m); plain(words[2]) {
		case "next":
			all, at = append(all, at), nil
		case "end":
			return all
		case "__keyevent@0__:xgroup-createconsumer", "__keyevent@0__:xgroup-delconsumer":
		case "__keyevent@0__:expired": // sooner or later
		default:
			at = fmt.Appendf(at, "%s %q, ", plain(words[2]), plain(words[3]))
		}
	}
}

func elements(reply []byte) (all [][]byte) {
	_, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	for in := bufio.NewReader(bytes.NewReader(rest)); ; {
		r, err := readReply(in, nil)
		if err != nil {
			return all
		}
		all = append(all, r)
	}
}

// What generated sequences do reaches replicas, one of ours and a Redis, and the files, with the same result.
func TestSequencesReachReplicasAndFiles(t *testing.T) {
	primary := sextantServer(t, "--appendonly", "yes")
	follow := []string{"--replicaof", "127.0.0.1 " + primary.addr[strings.LastIndexByte(primary.addr, ':')+1:]}
	replicas := []*server{sextantServer(t, follow...), redisServer(t, follow...)}
	for _, r := range replicas {
		r.inSync(primary)
	}
	g := newGenerator(t, *seed)
	c := primary.dial(t)
	var rs []*client
	for _, r := range replicas {
		rs = append(rs, r.dial(t))
	}
	bad := 0
	for n := range *sequences {
		seq := slices.Concat(g.wrap(g.sequence()), [][]string{{"RESET"}, {"WAIT", "2", "5000"}})
		got := c.do(t, seq)
		check := func(name string, r *client, want func() string) {
			var x, y string
			for range 20 { // keys expire meanwhile
				if x, y = want(), state(t, r); x == y || name == "redis" && lags.ReplaceAllString(x, "") == lags.ReplaceAllString(y, "") {
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
			bad++
			t.Errorf("seed %d, sequence %d: %s differs\n%s\nprimary %s\n%s %s", *seed, n, name, show(seq, got, nil), x, name, y)
			for _, key := range keysOfSequences {
				about := [][]string{{"DEBUG", "DIGEST-VALUE", key}, {"DUMP", key}, {"PTTL", key}}
				if x, y := c.do(t, about), r.do(t, about); string(x[0]) != string(y[0]) || string(x[2])[1] != string(y[2])[1] {
					t.Logf("%q: %q %s\n%q %s", key, x[1], x[2], y[1], y[2])
				}
			}
		}
		for i, r := range rs {
			check(replicas[i].name, r, func() string { return state(t, c) })
		}
		if n%20 == 19 {
			was := state(t, c)
			r := c.do(t, [][]string{{"DEBUG", "LOADAOF"}})
			if now := state(t, c); now != was {
				bad++
				t.Errorf("seed %d, sequence %d: LOADAOF %s\n%s\nbefore %s\nafter %s", *seed, n, r[0], show(seq, got, nil), was, now)
			}
			was = state(t, c)
			r = c.do(t, [][]string{{"DEBUG", "RELOAD"}})
			if now := state(t, c); now != was {
				bad++
				t.Errorf("seed %d, sequence %d: RELOAD %s\n%s\nbefore %s\nafter %s", *seed, n, r[0], show(seq, got, nil), was, now)
			}
		}
		if bad >= 5 {
			t.FailNow()
		}
	}
}

var times = regexp.MustCompile(`(seen-time|active-time)\r\n:-?\d+\r\n`)

// lags matches a group's lag. That of Redis 7.0 can be negative, or count entries that were trimmed.
var lags = regexp.MustCompile(`lag\r\n[^\r]*\r\n`)

// state is the digest of all data, and what the streams' groups are like.
func state(t *testing.T, c *client) (all string) {
	about := [][]string{{"DEBUG", "DIGEST"}}
	for _, k := range keysOfSequences {
		about = append(about, []string{"XINFO", "GROUPS", k})
	}
	for _, r := range c.do(t, about) {
		all += times.ReplaceAllString(string(r), "")
	}
	return all
}
