//go:build integration

package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func sendLines(t *testing.T, c *client, commands string) (last string) {
	for line := range strings.SplitSeq(commands, ";") {
		last = plain(c.do(t, [][]string{strings.Fields(line)})[0])
	}
	return last
}

// onlyNames reduces a reply of CLIENT LIST to the clients' names.
const onlyNames = `^[$=]\d+|id=\d+ addr=\S+ laddr=\S+ fd=\S+ name=(\S*) .*\n`

func TestClientFiltersAgainstValkey(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "valkey", false)
	for _, s := range p {
		sendLines(t, s.dial(t), "CLIENT SETNAME a; CLIENT SETINFO LIB-NAME py; CLIENT SETINFO LIB-VER 1; SELECT 3; CLIENT NO-EVICT on")
		sendLines(t, s.dial(t), "CLIENT SETNAME b; CLIENT CAPA redirect; CLIENT NO-EVICT on; CLIENT NO-TOUCH on")
		sendLines(t, s.dial(t), "CLIENT SETNAME c; ACL SETUSER app on nopass +@all &*; AUTH app x; SUBSCRIBE news")
		s.Await("the clients are idle", func() bool { return s.say("CLIENT", "LIST", "IDLE", "2", "NAME", "c") != "" })
	}
	const (
		valid = `NAME a; NAME ""; TYPE pubsub; TYPE primary; USER app; LIB-NAME py; LIB-VER 1; LIB-VER 2; DB 3; FLAGS e; FLAGS Te; FLAGS N; FLAGS "";
			FLAGS iE; CAPA r; IP 127.0.0.1; IP 127.0; ADDR x; LADDR x; ID 998 999 DB 0; FLAGS e DB 0`
		invalid = `x; x y; NAME; TYPE x; USER x; DB x; DB 16; DB -1; FLAGS eZ; CAPA x; IDLE x; IDLE 0; MAXAGE x; MAXAGE 0; SKIPME x`
	)
	bothWays := func(filters string) string {
		for filter := range strings.SplitSeq(filters, ";") {
			filters += ";NOT-" + strings.TrimSpace(filter)
		}
		return filters
	}
	p.agree(t, onlyNames, "CLIENT SETNAME me;"+
		withPrefix("CLIENT LIST", bothWays(valid+";"+invalid)+"; SKIPME yes; IDLE 1 SKIPME yes; IDLE 999; MAXAGE 1 NOT-NAME me; DB 0 DB 3")+";"+
		withPrefix("CLIENT KILL", bothWays(invalid)+"; NOT-ID x; NOT-ID 0; ID 1 0; ID 998 999; ID 998 x; NAME me"))
	p.agree(t, onlyNames, "CLIENT KILL FLAGS e NOT-LIB-NAME py; CLIENT LIST; CLIENT KILL NOT-USER default; CLIENT LIST")

	for _, s := range p {
		id := func() string { return sendLines(t, s.dial(t), "CLIENT ID") }
		a, b, c := id(), id(), id()
		assert.Equal(t, "1", s.say("CLIENT", "KILL", "ID", a, b, c, "NOT-ID", a, "NOT-ID", b), s.name)
		assert.Equal(t, "2", s.say("CLIENT", "KILL", "ID", a, b), s.name)
	}
}

func TestImportModeAgainstValkey(t *testing.T) {
	skipThroughEndpoint(t, "CLIENT IMPORT-SOURCE is refused")
	t.Parallel()
	p := besidePeer(t, "valkey", false)
	p.agree(t, onlyNames, `FLUSHALL; COMMAND INFO client|import-source; CLIENT SETNAME tool;`+withPrefix("CLIENT IMPORT-SOURCE", "; on; x; off")+`;
		CONFIG SET import-mode yes; CLIENT IMPORT-SOURCE x; CLIENT IMPORT-SOURCE on; CLIENT LIST FLAGS I;
		SET a 1 PXAT 5; INCR a; TTL a; KEYS *; SCAN 0; RANDOMKEY; RPUSH b x; PEXPIREAT b 5; RPUSH b y; GETEX a PXAT 6; PEXPIRETIME a;
		CLIENT IMPORT-SOURCE off; GET a; EXISTS b; KEYS *; DBSIZE;
		CLIENT IMPORT-SOURCE on; PERSIST a; HSET h f 1; HPEXPIREAT h 5 FIELDS 1 f; HGET h f; CLIENT IMPORT-SOURCE off; GET a; HGET h f;
		CONFIG SET maxmemory-policy allkeys-lru maxmemory 1; SET c 1; DBSIZE; CONFIG SET maxmemory 0 import-mode no; EXISTS b`)
}

func TestImportModeSuspendsExpiryAndReplicates(t *testing.T) {
	t.Parallel()
	primary, replica := sextantServer(t, "--import-mode", "yes"), sextantServer(t)
	sendLines(t, replica.dial(t), "REPLICAOF "+strings.Replace(primary.addr, ":", " ", 1))
	replica.inSync(primary)
	require.Equal(t, "3", sendLines(t, primary.dial(t), "CLIENT IMPORT-SOURCE on; SET a 7 PXAT 5; SET b 7 PXAT 5; SET c 7 PXAT 5; BLPOP none 0.3; DBSIZE"))
	sendLines(t, primary.dial(t), "INCR a; CLIENT IMPORT-SOURCE on; INCR b; PERSIST b; CONFIG SET import-mode no")
	for _, s := range []*server{primary, replica} {
		s.Await("c expires", func() bool { return s.say("DBSIZE") == "2" && s.say("MGET", "a", "b") == "1\n8" })
	}
}
