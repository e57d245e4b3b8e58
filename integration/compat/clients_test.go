package compat

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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
		s.eventually("the clients are idle", func() bool { return s.say("CLIENT", "LIST", "IDLE", "2", "NAME", "c") != "" })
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
