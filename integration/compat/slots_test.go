//go:build integration

package compat

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestTrimSlotsAgainstRedis(t *testing.T) {
	t.Parallel()
	besidePeer(t, "redis", false).agree(t, nothingVaries, "TRIMSLOTS RANGES 1 1 2")
	p := besidePeer(t, "redis", true)
	p.agree(t, nothingVaries, "COMMAND INFO trimslots; SET a 1; SET b 1;"+withPrefix("TRIMSLOTS", `; RANGES 1 1; x 1 1 2; RANGES 1 15495 15495;
		RANGES 1 15999 16002; RANGES 1 16001 16383; ranges 2 16001 16002 16005 16006; RANGES 2 16001 16005 16003 16006; RANGES 0 1 2; RANGES x 1 2;
		RANGES 2 1 2; RANGES 1 16005 16001; RANGES 1 16001 16384; RANGES 1 -1 5; RANGES 1 x y; RANGES 1 16001 16002 16003`)+"; DBSIZE")
	for _, s := range p {
		require.Equal(t, "OK", s.say("CLUSTER", "DELSLOTS", "15495"))
		s.Await("deletes the slot's key", func() bool { return s.say("TRIMSLOTS", "RANGES", "1", "15495", "15495") == "OK" })
	}
	p.agree(t, nothingVaries, "KEYS *")
}

func TestFlushSlotAgainstValkey(t *testing.T) {
	t.Parallel()
	besidePeer(t, "valkey", false).agree(t, nothingVaries, "CLUSTER FLUSHSLOT 1")
	besidePeer(t, "valkey", true).agree(t, nothingVaries, "COMMAND INFO cluster|flushslot; SET a 1; SET b 1;"+
		withPrefix("CLUSTER FLUSHSLOT", "; x; -1; 16384; 3300 x; 3300 SYNC x; x y z; 1 sync; 1 ASYNC; 16001")+
		"; DBSIZE; MULTI; CLUSTER FLUSHSLOT 3300; GET b; EXEC; KEYS *")
}

func TestClusterLinksAgainstRedis(t *testing.T) {
	t.Parallel()
	first := besidePeer(t, "redis", true)
	for i, argv := range [][]string{{proc.Binary(), "server"}, first[1].Argv[:1]} {
		joining := clusterServer(t, first[i].name, nil, argv...)
		busPort := lines(joining.say("CONFIG", "GET", "cluster-port"))[1]
		require.Equal(t, "OK", first[i].say("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(joining.Port), busPort))
		peer := "\nnode\n" + joining.say("CLUSTER", "MYID")
		first[i].Await("lists both directions", func() bool {
			links := first[i].say("CLUSTER", "LINKS")
			return strings.Contains(links, "to"+peer) && strings.Contains(links, "from"+peer)
		})
	}
	first.agree(t, `\$40\r\n\w+|:\d+|(events\r\n)\$\d\r\n\w*`, "CLUSTER LINKS; CLUSTER LINKS x")
}
