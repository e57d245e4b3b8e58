//go:build integration

package compat

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// streamTimes matches timestamps and the shape of the index in XINFO, and the idle times that follow a value v or a consumer.
	streamTimes = `(time\r\n|radix-tree-nodes\r\n|\n(?:v|alice|bob)\r\n):\d+|:\d{13}\r`
	fiveEntries = "FLUSHALL; SET text 1; XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XADD s 4 f v; XADD s 5 f v; XGROUP CREATE s g 0;"
	// futureIDs makes generated ids predictable.
	futureIDs = "XADD s 99999999999999 f v;"
)

// mustRun sends commands, separated by semicolons, and returns the flattened replies.
func (s *server) mustRun(t *testing.T, commands string) (replies []string) {
	t.Helper()
	c := s.dial(t)
	for line := range strings.SplitSeq(commands, ";") {
		reply := c.do(t, [][]string{strings.Fields(line)})[0]
		require.NotEqual(t, byte('-'), reply[0], "%s: %s", line, reply)
		replies = append(replies, leaves(reply)...)
	}
	return replies
}

func TestRedeliveryAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	steps := `XREADGROUP GROUP g alice COUNT 4 CLAIM 0 STREAMS s >; XNACK s g FAIL IDS 2 3 1; XNACK s g SILENT IDS 2 2 2; XNACK s g FATAL IDS 1 3;
		XNACK s g FAIL IDS 1 5; XNACK s g FAIL IDS 2 5 9 FORCE; XPENDING s g IDLE 9999999999999 - + 9; XCFGSET s IDMP-MAXSIZE 5; XINFO STREAM s FULL;
		XREADGROUP GROUP g bob CLAIM 100000 COUNT 2 STREAMS s >; XREADGROUP GROUP g bob CLAIM 100000 STREAMS s >; XDEL s 2;
		XREADGROUP GROUP g alice NOACK CLAIM 0 COUNT 3 STREAMS s >; XREADGROUP GROUP g alice CLAIM 0 STREAMS s 0; XNACK s g FAIL IDS 1 2;
		XREADGROUP GROUP g bob CLAIM 100000 BLOCK 1 STREAMS s >; XNACK s g FATAL RETRYCOUNT 7 IDS 3 1 3 4; XCLAIM s g bob 9999999999999 1; XACK s g 3;
		XAUTOCLAIM s g bob 9999999999999 0; XCLAIM s g bob 0 5 IDLE 200000; XREADGROUP GROUP g alice CLAIM 100000 STREAMS s >;
		XNACK s g FAIL IDS 2 4 5; XGROUP DELCONSUMER s g bob; XDELEX s ACKED IDS 1 4; XACKDEL s g IDS 1 4; XREADGROUP GROUP g alice CLAIM 0 STREAMS s >;`
	p.agree(t, streamTimes, fiveEntries+strings.ReplaceAll(steps, ";", "; XPENDING s g; XPENDING s g - + 9;")+
		withPrefix("XNACK", "; none g FAIL IDS 1 1; s none FAIL IDS 1 1; text g FAIL IDS 1 1; s g x IDS 1 1")+";"+
		withPrefix("XNACK s g FAIL", `x 1 1; IDS 0 1; IDS x 1; IDS 2 1; IDS 1 x; IDS 1 x y; IDS 1 1 RETRYCOUNT; IDS 1 1 RETRYCOUNT x; IDS 1 1 RETRYCOUNT -1;
			FORCE FORCE FORCE; FORCE FORCE IDS; IDS 9223372036854775807 1`)+
		"; XREAD CLAIM 1 STREAMS s 0; XREADGROUP GROUP g bob CLAIM x STREAMS s >; XREADGROUP GROUP g bob CLAIM -1 STREAMS s >")
}

func TestDeletingTrimmedEntriesAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false)
	const setup = fiveEntries + "XGROUP CREATE s h 0; XREADGROUP GROUP g alice STREAMS s >; XREADGROUP GROUP h bob COUNT 3 STREAMS s >; XTRIM s MINID 3;"
	for _, cmd := range []string{"XDELEX s", "XACKDEL s g"} {
		for _, mode := range []string{"KEEPREF", "DELREF", "ACKED"} {
			p.agree(t, nothingVaries, setup+cmd+" "+mode+" IDS 5 1 1 3 5 9; XPENDING s g; XPENDING s h; XRANGE s - +")
		}
	}
}

func TestBlockedClaim(t *testing.T) {
	t.Parallel()
	s := sextantServer(t)
	s.mustRun(t, fiveEntries+"XREADGROUP GROUP g alice STREAMS s >")
	assert.Equal(t, "1-0", s.mustRun(t, "XREADGROUP GROUP g bob BLOCK 0 CLAIM 100 COUNT 1 STREAMS s >")[1], "an entry becomes idle")

	var last *client
	for i, option := range []string{"", "CLAIM 9999999"} {
		last = s.dial(t)
		_, err := last.Write([]byte("XREADGROUP GROUP g bob BLOCK 0 " + option + " STREAMS s >\r\n"))
		require.NoError(t, err)
		s.Await("the client blocks", func() bool { return s.info("clients")["blocked_clients"] == strconv.Itoa(i+1) })
	}
	s.mustRun(t, "XNACK s g FAIL IDS 1 3")
	assert.Equal(t, "3-0", leaves(last.do(t, [][]string{{"PING"}})[0])[1], "XNACK passes the client without CLAIM")

	assert.Empty(t, s.mustRun(t, "XACK s g 1 2 3 4 5; XREADGROUP GROUP g bob BLOCK 180 CLAIM 1 STREAMS s >")[1:], "retries keep the timeout")
}

func TestIdempotentProducersAgainstRedis(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "redis", false, "--stream-idmp-maxsize", "3")
	steps := withPrefix("XADD s", `IDMP p a * f v; IDMP p a MAXLEN 0 * g v; IDMP q a * f v; IDMP p b * f v; IDMP p c * f v; IDMP p d * f v; IDMP p a * f v;
		IDMPAUTO r * a 1 b 2; idmpauto r * b 2 a 1; IDMPAUTO r * a 1 a 1; IDMP p a 5-* f v; IDMP p a 5 f v; IDMP "" a * f v; IDMP p "" * f v;
		IDMPAUTO "" * f v; IDMP p a IDMPAUTO p * f v; IDMP p a; IDMP p a * f; NOMKSTREAM IDMP p`) + ";" +
		withPrefix("XIDMPRECORD", `s p x 99999999999999; s p x 99999999999999; s p x 1; s p y 9; s "" x 1; s p "" 1; s p x y; none p x 1; text p x 1`) + ";" +
		withPrefix("XCFGSET", `s; none; text; s x; s x 1; s IDMP-MAXSIZE; s IDMP-MAXSIZE x; s IDMP-MAXSIZE 0; s IDMP-DURATION 86401;
			s IDMP-DURATION 1 IDMP-DURATION 1; s IDMP-MAXSIZE 3; s IDMP-DURATION 50 IDMP-MAXSIZE 20`) + "; XADD none NOMKSTREAM IDMP p a * f v"
	p.agree(t, streamTimes, fiveEntries+futureIDs+strings.ReplaceAll(steps, ";", "; XINFO STREAM s;"))

	// Each server recognizes the content ids of the other.
	messages := withPrefix("XADD s IDMPAUTO p *", "a 1; a 1 b 2; c 3 d 4 e 5; f 6 f 6 g 7 h 8; long "+strings.Repeat("x", 2000))
	p.agree(t, nothingVaries, messages)
	for i, payload := range []string{p[1].say("DUMP", "s"), p[0].say("DUMP", "s")} {
		before := p[i].mustRun(t, messages)
		require.Equal(t, "OK", p[i].say("RESTORE", "s", "0", payload, "REPLACE"))
		assert.Equal(t, before, p[i].mustRun(t, messages))
	}
}

func TestLagAfterTrimAgainstPeers(t *testing.T) {
	t.Parallel()
	for _, peer := range []string{"redis", "valkey"} {
		p := besidePeer(t, peer, false)
		for _, removal := range []string{"XTRIM s MAXLEN 2", "XDEL s 2", "XDEL s 4", "XDEL s 1 2", "XTRIM s MAXLEN 0; XADD s 6 f v"} {
			const read = "; XREADGROUP GROUP g alice COUNT 1 STREAMS s >; XINFO GROUPS s"
			if peer == "redis" { // Valkey counts trimmed entries until the next delivery
				p.agree(t, nothingVaries, fiveEntries+"PING"+read+";"+removal+"; XINFO GROUPS s; XTRIM s MAXLEN 0; XINFO GROUPS s; DEL s")
			}
			p.agree(t, nothingVaries, fiveEntries+"PING"+read+";"+removal+strings.Repeat(read, 4))
		}
	}
}

// newerStreamState leaves producers and released entries in the stream s.
const newerStreamState = fiveEntries + futureIDs + `XADD s IDMP p a * f v; XADD s IDMP p a * f v; XADD s ACKED MAXLEN 99 IDMPAUTO q * f v;
	XREADGROUP GROUP g alice COUNT 4 STREAMS s >; XNACK s g SILENT IDS 3 2 4 1; XREADGROUP GROUP g bob CLAIM 99999 COUNT 1 STREAMS s >`

func TestNewerStreamStateSurvives(t *testing.T) {
	skipThroughEndpoint(t, "REPLICAOF is refused")
	t.Parallel()
	mask := regexp.MustCompile(streamTimes)
	// state works on a copy, so it covers COPY and leaves the original as it is.
	state := func(s *server) (all string) {
		c := s.dial(t)
		for _, line := range []string{"COPY s c REPLACE", "XINFO STREAM c FULL", "XADD c IDMP p a * f v", "XADD c IDMPAUTO q * f v",
			"XADD c IDMP p b * f v", "XREADGROUP GROUP g bob CLAIM 99999 STREAMS c >"} {
			all += mask.ReplaceAllString(string(c.do(t, [][]string{strings.Fields(line)})[0]), "$1")
		}
		return all
	}
	p := besidePeer(t, "redis", false, "--appendonly", "yes", "--replica-read-only", "no", "--repl-diskless-sync-delay", "0")
	var want string
	for i, primary := range p {
		replica := p[1-i]
		primary.mustRun(t, "REPLICAOF NO ONE; DEBUG CHANGE-REPL-ID;"+newerStreamState)
		want = state(primary)
		require.Contains(t, want, "nacked-count\r\n:2")
		replica.mustRun(t, "REPLICAOF 127.0.0.1 "+strconv.Itoa(primary.Port))
		replica.inSync(primary)
		assert.Equal(t, want, state(replica), "full sync to %s", replica.name)
		primary.mustRun(t, newerStreamState)
		replica.inSync(primary)
		assert.Equal(t, want, state(replica), "stream to %s", replica.name)
	}

	s := sextantServer(t, "--appendonly", "yes")
	s.mustRun(t, newerStreamState)
	for _, step := range []string{"PING", "DEBUG RELOAD", "BGREWRITEAOF", "CONFIG SET aof-use-rdb-preamble no; BGREWRITEAOF"} {
		s.mustRun(t, step)
		s.Await("the rewrite ends", func() bool { return s.info("persistence")["aof_rewrite_in_progress"] == "0" })
		assert.Equal(t, want, state(s), step)
		s.Restart()
		assert.Equal(t, want, state(s), "restart after %s", step)
	}
}
