//go:build integration

package compat

import (
	"bufio"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// leaves are what a reply says, without its nesting.
func leaves(reply []byte) (all []string) {
	if reply[0] != '*' {
		return []string{plain(reply)}
	}
	_, rest, _ := strings.Cut(string(reply), "\r\n")
	for in := bufio.NewReader(strings.NewReader(rest)); ; {
		element, err := readReply(in, nil)
		if err != nil {
			return all
		}
		all = append(all, leaves(element)...)
	}
}

// keyContent is all there is to tell of a key, in words that do not depend on who says it.
func keyContent(t *testing.T, c *client, key string) string {
	ask := func(words ...string) []string { return leaves(c.do(t, [][]string{words})[0]) }
	pairs := func(flat []string) (out []string) {
		for pair := range slices.Chunk(flat, 2) {
			out = append(out, strings.Join(pair, " = "))
		}
		return out
	}
	var what []string
	kind := ask("TYPE", key)[0]
	switch kind {
	case "string":
		what = ask("GET", key)
	case "list":
		what = ask("LRANGE", key, "0", "-1")
	case "set":
		what = ask("SMEMBERS", key)
		slices.Sort(what)
	case "zset":
		what = pairs(ask("ZRANGE", key, "0", "-1", "WITHSCORES"))
		for i, pair := range what { // 1e+21 is 1e21
			member, score, _ := strings.Cut(pair, " = ")
			if n, err := strconv.ParseFloat(score, 64); err == nil {
				what[i] = member + " = " + strconv.FormatFloat(n, 'g', -1, 64)
			}
		}
	case "hash":
		what = pairs(ask("HGETALL", key))
		times := []string{"HPEXPIRETIME", key, "FIELDS", strconv.Itoa(len(what))}
		for _, pair := range what {
			field, _, _ := strings.Cut(pair, " = ")
			times = append(times, field)
		}
		for i, at := range ask(times...) {
			if at != "-1" && !strings.HasPrefix(at, "ERR") {
				what[i] += " until " + at
			}
		}
		slices.Sort(what)
	case "stream":
		what = ask("XRANGE", key, "-", "+")
		for pending := range slices.Chunk(ask("XPENDING", key, "group", "-", "+", "1000"), 4) {
			if len(pending) == 4 {
				pending[2] = "" // the clocks differ
			}
			what = append(what, strings.Join(pending, " "))
		}
	}
	return kind + " until " + ask("PEXPIRETIME", key)[0] + ": " + strings.Join(what, "\n")
}

// everything is the content of every key of the databases that values fills.
func everything(t *testing.T, s *server) map[string]string {
	c, all := s.dial(t), map[string]string{}
	for _, db := range []string{"0", "9"} {
		c.do(t, [][]string{{"SELECT", db}})
		for _, key := range lines(plain(c.do(t, [][]string{{"KEYS", "*"}})[0])) {
			if key != "" {
				all[db+" "+key] = keyContent(t, c, key)
			}
		}
	}
	return all
}

func sameEverything(t *testing.T, want, got *server, when string) {
	t.Helper()
	a, b := everything(t, want), everything(t, got)
	require.Equal(t, slices.Sorted(maps.Keys(a)), slices.Sorted(maps.Keys(b)), when)
	for key := range a {
		require.Equal(t, a[key], b[key], "%s: %s at %s and %s", when, key, want.name, got.name)
	}
}

// laterWrites are calls that 7.0 does not know. What a peer does not know either is not written where it must read it.
var laterWrites = []string{
	"HSET timed a 1 b 2 c 3", "HPEXPIREAT timed 4000000000000 FIELDS 1 a", "HPEXPIREAT timed 1 FIELDS 1 c", "HINCRBYFLOAT timed a 1.5",
	"HSETEX timed2 PXAT 4000000000000 FIELDS 2 a 1 b 2", "HGETEX timed2 PERSIST FIELDS 1 a", "HGETDEL timed2 FIELDS 1 b", "HSETEX timed2 EX 100000 FNX FIELDS 1 q 1",
	"MSETEX 2 ma 1 mb 2 PXAT 4000000000000", "SET ifeq 1", "SET ifeq 2 IFEQ 1", "SET gone 1", "DELIFEQ gone 1", "SET gone 1", "DELEX gone IFEQ 1",
	"SET ifne 1", "SET ifne 2 IFNE 3", "SET gone2 1", "DELEX gone2", "XADD later3 KEEPREF MAXLEN ~ 100 1-1 f v", "XTRIM later3 MAXLEN 1 KEEPREF",
	"SET count 5", "INCREX count BYINT 3 EX 100000", "XADD later IDMP producer first * f v", "XADD later 99999999999999-1 f v", "XADD later 99999999999999-2 f v",
	"XGROUP CREATE later group 0", "XREADGROUP GROUP group alice COUNT 3 STREAMS later >", "XNACK later group FAIL IDS 1 99999999999999-1",
	"XACKDEL later group DELREF IDS 1 99999999999999-2", "XADD later2 1-1 f v", "XDELEX later2 KEEPREF IDS 1 1-1",
	"ZADD later:z 1 a 2 b", "ZRANGESTORE later:z2 later:z 0 0", "ZUNIONSTORE later:c 2 later:z later:z2 AGGREGATE COUNT", "XADD later4 1-1 f v", "XADD later4 2-1 f v", "XGROUP CREATE later4 group 0", "XREADGROUP GROUP group alice COUNT 1 STREAMS later4 >",
	"XTRIM later4 MAXLEN 1 ACKED", "XADD later4 DELREF MAXLEN 1 3-1 f v",
	"GEOADD places 1 1 a 2 2 b", "GEOSEARCHSTORE places2 places BYPOLYGON 3 0 0 0 3 1.5 0", "BITOP DIFF bits string:bits string:raw", "BITOP ONE bits2 string:bits string:raw",
}

// TestLaterServers: data sets go from later Redises and Valkeys to us and back, as a replica's full sync and stream, as RDB files
// and as DUMP payloads.
func TestLaterServers(t *testing.T) {
	for _, program := range proc.Peers(t, "redis-server") {
		name := proc.PeerOf(program)
		peer := func(t *testing.T, directives ...string) *server { return serverOf(t, name, directives, program) }
		write := func(t *testing.T, s, peer *server) {
			c, p := s.dial(t), peer.dial(t)
			c.do(t, values())
			for _, line := range laterWrites {
				call := strings.Fields(line)
				if slices.Contains(call, "IDMP") && !strings.HasPrefix(name, "redis") {
					continue
				}
				if known := leaves(p.do(t, [][]string{{"COMMAND", "INFO", call[0]}})[0]); len(known) > 1 {
					c.do(t, [][]string{call})
				}
			}
		}
		for _, way := range []struct {
			name             string
			primary, replica func(*testing.T, ...string) *server
		}{{name + " follows sextant", sextantServer, peer}, {"sextant follows " + name, peer, sextantServer}} {
			t.Run(way.name, func(t *testing.T) {
				t.Parallel()
				primary, replica := way.primary(t), way.replica(t)
				if replica.name == "sextant" {
					require.Equal(t, "OK", replica.say("CONFIG", "SET", "appendonly", "yes"))
				}
				dir := lines(replica.say("CONFIG", "GET", "dir"))[1]
				theirs := primary
				if theirs.name == "sextant" {
					theirs = replica
				}
				write(t, primary, theirs)
				require.Equal(t, "OK", replica.say("REPLICAOF", "127.0.0.1", strconv.Itoa(primary.Port)))
				replica.inSync(primary)
				sameEverything(t, primary, replica, "after the full sync")
				require.Equal(t, "OK", primary.say("FLUSHALL"))
				write(t, primary, theirs)
				replica.inSync(primary)
				sameEverything(t, primary, replica, "after the stream")
				if strings.HasPrefix(name, "redis") { // Valkey's does not tell fields that expire from others
					require.Equal(t, primary.say("DEBUG", "DIGEST-VALUE", "timed", "timed2"), replica.say("DEBUG", "DIGEST-VALUE", "timed", "timed2"))
				}
				if replica.name == "sextant" {
					require.Equal(t, "0", replica.info("everything")["repl_apply_errors"], "%s", replica.Out)
					// What the primary has said stands in its file too.
					require.Equal(t, "OK", replica.say("REPLICAOF", "NO", "ONE"))
					replica.Await("the file has everything", func() bool {
						return replica.info("persistence")["aof_rewrite_in_progress"] == "0" && replica.info("persistence")["aof_rewrite_scheduled"] == "0"
					})
					replica.Stop()
					from := sextantServer(t, "--dir", dir, "--appendonly", "yes")
					sameEverything(t, primary, from, "from the append only file")
					require.NotContains(t, from.Out.String(), "Its changes are missing")
				}
			})
		}
		t.Run(name+", files and payloads", func(t *testing.T) {
			t.Parallel()
			theirs, ours := peer(t), sextantServer(t)
			write(t, theirs, theirs)
			require.Equal(t, "OK", theirs.say("SAVE"))
			dump := func(s *server) string { return filepath.Join(lines(s.say("CONFIG", "GET", "dir"))[1], "dump.rdb") }
			file, err := os.ReadFile(dump(theirs))
			require.NoError(t, err)
			to := dump(ours)
			ours.Stop()
			require.NoError(t, os.WriteFile(to, file, 0o600))
			ours.Start()
			sameEverything(t, theirs, ours, "from its file")

			a, b := theirs.dial(t), ours.dial(t)
			require.Equal(t, "OK", ours.say("FLUSHALL"))
			for _, key := range lines(theirs.say("KEYS", "*")) {
				dump := plain(a.do(t, [][]string{{"DUMP", key}})[0])
				require.Equal(t, "OK", plain(b.do(t, [][]string{{"RESTORE", key, "0", dump}})[0]), key)
				_, want, _ := strings.Cut(keyContent(t, a, key), ": ")
				_, got, _ := strings.Cut(keyContent(t, b, key), ": ")
				require.Equal(t, want, got, key)
			}
		})
	}
}
