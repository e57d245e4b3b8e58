//go:build integration

package compat

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const nothingVaries = `^()`

func TestConditionalWritesAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	for _, n := range []int{0, 3, 8, 16, 128, 240, 5000} { // XXH3's size classes
		p.agree(t, nothingVaries, `SET k "`+strings.Repeat("1", n)+`"; DIGEST k`)
	}
	for _, setup := range []string{"SET k v EX 1000", "PING", "RPUSH k v"} {
		var script strings.Builder
		for condition := range strings.SplitSeq(`; IFEQ v; ifeq w; IFNE v; IFNE w; IFDEQ f7042be43fb80714; IFDEQ F7042BE43FB80714;
			IFDNE f7042be43fb80714; IFDNE zzzzzzzzzzzzzzzz; IFDEQ 0000000000000000; IFDEQ a; IFDNE a; IFNE; x y; IFNE a IFNE v; IFNE a IFEQ v;
			NX IFNE a; XX IFDNE a; IFNE v GET; IFNE w GET KEEPTTL; IFNE w EX 0; IFNE w EX 100`, ";") {
			for _, cmd := range []string{"DELEX k", "SET k new"} {
				fmt.Fprintf(&script, "DEL k; %s; %s %s; DIGEST k; PERSIST k;", setup, cmd, condition)
			}
		}
		p.agree(t, nothingVaries, script.String()+"DELEX; DIGEST; COMMAND GETKEYSANDFLAGS DELEX k; COMMAND GETKEYSANDFLAGS DELEX k IFNE a")
	}
}

func TestIncrexAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	setups := strings.Split("PING;SET k 5;SET k -5 EXAT 4000000000;SET k 0.1;SET k 9223372036854775807;SET k -9223372036854775808;SET k inf;SET k x;SADD k 1", ";")
	options := strings.Split(`BYINT 7;BYINT -7;BYINT 0;BYINT -9223372036854775808;BYFLOAT 0.25;BYFLOAT -1e20;LBOUND 0;LBOUND 10;LBOUND -inf;UBOUND 6;
		UBOUND -9;UBOUND 0.3;SATURATE;SATURATE;saturate;ENX;PERSIST;EXAT 4100000000;PXAT 1;EX 0`, ";")
	script := withPrefix("INCREX k", "BYINT; BYINT x; BYFLOAT x; BYFLOAT inf; BYFLOAT nan; x; EX x; EX 9223372036854775807; BYFLOAT 1 UBOUND x") +
		"; SET k 1e4932; INCREX k BYFLOAT 1e4932; INCREX k BYFLOAT 1 UBOUND -1e4932 SATURATE; INCREX k BYFLOAT 1e4932 SATURATE"
	random := rand.New(rand.NewPCG(1, 1))
	for range 400 {
		script += "; DEL k;" + setups[random.IntN(len(setups))] + "; INCREX k"
		for range random.IntN(5) {
			script += " " + options[random.IntN(len(options))]
		}
		script += "; GET k; EXPIRETIME k"
	}
	p.agree(t, nothingVaries, script)
}

func TestHashConditionsAgainstValkey(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "valkey", false)
	for options := range strings.SplitSeq("NX;XX;nx nx;NX XX;XX NX;NX FNX;NX FXX;FXX XX;XX FNX;XX EXAT 4000000000;KEEPTTL XX;PXAT 1 XX", ";") {
		for _, setup := range []string{"PING", "HSET h a 0", "HSET h b 0", "SET h 0"} {
			p.agree(t, nothingVaries, "DEL h;"+setup+"; HSETEX h "+options+" FIELDS 1 a 1; HMGET h a b; HEXPIRETIME h FIELDS 1 a")
		}
	}
	p.agree(t, nothingVaries, `DEL h; HSET h a 1 b 2; HEXPIRE h 1000 FIELDS 1 a; HEXPIRE h 500 XX LT FIELDS 2 a b; HEXPIRE h 100 GT XX FIELDS 2 a b`)
}

func TestFieldExpiryAboveMaxmemoryAgainstPeers(t *testing.T) {
	t.Parallel()
	for _, peer := range []string{"redis", "valkey"} {
		besidePeer(t, peer, false).agree(t, nothingVaries, `HSET h a 1 b 2; CONFIG SET maxmemory-policy noeviction maxmemory 1; HSETEX h FIELDS 1 c 1; HEXPIRE h 1000 FIELDS 1 a;
			HPEXPIRE h 1000000 FIELDS 1 a; HEXPIREAT h 4000000000 FIELDS 1 a; HPEXPIREAT h 1 FIELDS 1 b; CONFIG SET maxmemory 0; HGETALL h`)
	}
}

func TestEventClassesAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	for _, classes := range []string{"KEASTIVnoc", "Eo", "Kc", "hI", "gST"} {
		var subscribers [2]*client
		for i, s := range p {
			require.Equal(t, "OK", s.say("CONFIG", "SET", "notify-keyspace-events", classes))
			subscribers[i] = s.dial(t)
			subscribers[i].do(t, [][]string{{"PSUBSCRIBE", "*"}})
		}
		p.agree(t, nothingVaries, `FLUSHALL; SET k 1; SET k 2 EX 100; GETSET k 3; INCR k; APPEND k 1; SADD s a; SET d 1; SUNIONSTORE d s; SINTERSTORE d s;
			ZUNIONSTORE d 1 s; SORT s ALPHA STORE d; BITOP NOT d k; COPY s d REPLACE; RENAME k d; MSET s 1 d 2; MSETEX 1 s 2; GEOADD g 1 1 a;
			GEORADIUS g 1 1 1 km STORE d; ZRANGESTORE s g 0 -1; DELEX s; INCREX i EX 100; INCREX i BYFLOAT 1 PERSIST; INCREX i UBOUND 0; INCREX i PXAT 1;
			HSET h a 1 b 2 a 3; HSET "h\n" "" 1; HSETNX h c 1; HINCRBY h c 1; HINCRBYFLOAT h c 1; HDEL h a z; HSETEX h EX 100 FIELDS 2 a 1 c 1;
			HSETEX h PXAT 1 FIELDS 2 a 1 z 1; HPERSIST h FIELDS 2 b c; HEXPIRE h 100 FIELDS 2 b z; HGETEX h PXAT 1 FIELDS 2 c z; HGETDEL h FIELDS 1 b`)
		var heard [2][]string
		for i, s := range p {
			s.say("RESTORE", "d", "0", s.say("DUMP", "h\n"), "REPLACE")
			s.say("HSETEX", "h", "PX", "20", "FIELDS", "1", "a", "1")
			s.Await("the field expires", func() bool { return s.say("EXISTS", "h") == "0" })
			for message := subscribers[i].do(t, [][]string{{"QUIT"}})[0]; message[0] == '*'; {
				heard[i] = append(heard[i], strings.Join(leaves(message)[2:], " "))
				var err error
				message, err = readReply(subscribers[i].in, nil)
				require.NoError(t, err)
			}
		}
		assert.Equal(t, heard[1], heard[0], classes)
	}
	p.agree(t, nothingVaries, "CONFIG SET notify-keyspace-events VITSmEKconag; CONFIG GET notify-keyspace-events")
}

func TestLRMAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false, "--hash-max-listpack-entries", "0")
	for _, policy := range []string{"allkeys-lrm", "volatile-lrm"} {
		p.agree(t, nothingVaries, "CONFIG SET maxmemory-policy "+policy+"; CONFIG GET maxmemory-policy; SET s 1; HSET h a 1")
		for _, line := range []string{"GET s", "TOUCH s", "SETNX s 1", "INCR s", "APPEND s 1", "EXPIRE s 1000", "HGET h a", "HDEL h z", "HSET h b 1"} {
			call := strings.Fields(line)
			var refreshed [2]bool
			for i, s := range p {
				require.Equal(t, "OK", s.say("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
				require.Equal(t, "OK", s.say("RESTORE", call[1], "0", s.say("DUMP", call[1]), "REPLACE", "IDLETIME", "5000"))
				require.Equal(t, "OK", s.say("CONFIG", "SET", "maxmemory-policy", policy))
				s.say(call...)
				refreshed[i] = len(s.say("OBJECT", "IDLETIME", call[1])) < 4
			}
			assert.Equal(t, refreshed[1], refreshed[0], "%s: %s", policy, line)
		}
	}
}

func TestStoredDistancesAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	p.agree(t, nothingVaries, "GEOADD g 2.1909389952632 41.433791470673 p; GEORADIUS g 2.191 41.433 1000 m STOREDIST d; ZCOUNT d 88.05060698409301 88.05060698409301")
	random, add := rand.New(rand.NewPCG(1, 1)), "GEOADD g"
	for i := range 1000 {
		add += fmt.Sprintf(" %f %f %d", random.Float64()*360-180, random.Float64()*170-85, i)
	}
	p.agree(t, nothingVaries, add+"; GEORADIUS g 2 41 30000 km STOREDIST d")
	ours, theirs := lines(keyContent(t, p[0].dial(t), "d")), lines(keyContent(t, p[1].dial(t), "d"))
	require.Len(t, ours, len(theirs))
	different := 0
	for i := range ours {
		if ours[i] != theirs[i] {
			different++
		}
	}
	t.Logf("%d of %d distances differ", different, len(ours))
	assert.Less(t, different, 20, "the C library rounds correctly in nearly all cases")
}

func TestScanPagesFollowCount(t *testing.T) {
	t.Parallel()
	for _, s := range besidePeer(t, "redis", false) {
		s.say("EVAL", `for i = 1, 72 do local m = string.rep('x', 70)..i redis.call('SADD', 's', m) redis.call('HSET', 'h', m, 1) end`, "0")
		for _, scan := range []string{"SSCAN s %s COUNT 50", "HSCAN h %s COUNT 50 NOVALUES"} {
			first := s.mustRun(t, fmt.Sprintf(scan, "0"))
			second := s.mustRun(t, fmt.Sprintf(scan, first[0]))
			assert.InDelta(t, 60, len(first[1:]), 10, "%s: %s", s.name, scan)
			assert.Equal(t, "0", second[0], "%s: %s", s.name, scan)
			assert.ElementsMatch(t, lines(s.say("SMEMBERS", "s")), append(first[1:], second[1:]...), "%s: %s", s.name, scan)
		}
	}
}
