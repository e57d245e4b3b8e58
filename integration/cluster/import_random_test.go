//go:build integration

package cluster

import (
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/value"
)

var (
	importSeed   = flag.Uint64("import.seed", 1, "the first seed of TestImportOfRandomWrites")
	importSeeds  = flag.Uint64("import.seeds", 1, "its number of seeds")
	importRounds = flag.Int("import.rounds", 2, "its rounds of 500 writes before and after Ready")
)

// writesOfEveryType has the form of importWrites.
var writesOfEveryType = slices.Concat(importWrites, []string{
	"SETRANGE @a # x", "GETDEL @r", "GETEX @n PERSIST", "SET @m # IFEQ 1", "DELEX @m IFNE 1", "DELIFEQ @m #", "INCREX @n BYINT # EX 9999",
	"BITFIELD @b OVERFLOW SAT INCRBY i5 # 9", "LINSERT @l BEFORE # x#", "LREM @l -1 x#", "LSET @l # 1", "LTRIM @l 1 -1", "LMPOP 2 @l2 @l LEFT COUNT 2",
	"SADD @s m#", "SPOP @s 2", "SDIFFSTORE @su @s @s2", "ZADD @z GT #.1 m#", "ZREMRANGEBYRANK @z 9 #", "ZRANGESTORE @zu @z 0 #", "GEOADD @g #.3 #.7 m#",
	"HDEL @h #", "HSETNX @h # 1", "HGETDEL @h FIELDS 1 #", "HGETEX @h PERSIST FIELDS 1 #", "HPEXPIRE @h 1 FIELDS 1 #;HPERSIST @h FIELDS 1 #",
	"XTRIM @x MAXLEN #", "XADD @x IDMP p # * f #", "XADD @x ACKED MAXLEN # * f #", "XGROUP DELCONSUMER @x g d", "XGROUP SETID @x g 0",
	"XREADGROUP GROUP g c NOACK COUNT 1 STREAMS @x >",
	"ARSET @ar # v #.5", "ARINSERT @ar #", "ARDEL @ar #", "ARDELRANGE @ar 15 #", "ARSEEK @ar #", "ARRING @ring 5 #",
	"VADD @v VALUES 2 # 1 e#", "VADD @v VALUES 2 1 # e1", "VREM @v e#", `VSETATTR @v e1 {"n":#}`, "RENAME @v @v2",
	`JSON.SET @j $ {"n":#,"a":[1],"o":{},"s":"","b":true} NX`, "JSON.SET @j $.o.m# #.5", "JSON.DEL @j $.o.m#", "JSON.NUMINCRBY @j $.n #",
	"JSON.ARRAPPEND @j .a # 0.1234567890123456", "JSON.ARRINSERT @j $.a 0 #", "JSON.ARRPOP @j $.a #", "JSON.DEL @j $.a[?(@>#)]", "JSON.TOGGLE @j $.b",
	`JSON.STRAPPEND @j $.s "#"`, `JSON.MERGE @j $.o {"m#":null}`, "JSON.MSET @j $.n # @j2 $ [#]", "COPY @j @j2 REPLACE",
	"BF.ADD @bf #", "BF.MADD @bf a# b#", "BF.INSERT @bf CAPACITY 4 ITEMS c#", "CF.ADD @cf #", "CF.ADDNX @cf a#", "CF.DEL @cf #",
	"DEL @bf @cf;BF.ADD @bf #;CF.ADD @cf #",
	"CMS.INITBYDIM @cms 9 2", "CMS.INCRBY @cms # 2", "TOPK.RESERVE @top 3", "TOPK.ADD @top #", "TDIGEST.CREATE @td", "TDIGEST.ADD @td #",
	"TS.ADD {@}ts # # ON_DUPLICATE SUM", "TS.CREATE {@}tsd", "TS.CREATERULE {@}ts {@}tsd AGGREGATION sum 4", "TS.INCRBY @tsn #",
	"FT.SUGADD @sug s# # INCR", "FT.SUGADD @sug S# 1 PAYLOAD #", "FT.SUGADD @sug 😀# 0", "FT.SUGDEL @sug s#",
})

// typeReads has the commands that return a value, except for what contentsOf reads itself. @ stands for the key.
var typeReads = map[string][]string{
	"string": {"GET @"}, "list": {"LRANGE @ 0 -1"}, "stream": {"XRANGE @ - +", "XPENDING @ g"}, "array": {"ARSCAN @ 0 1000000", "ARNEXT @"},
	"ReJSON-RL": {"JSON.GET @"}, "MBbloom--": {"DUMP @"}, "MBbloomCF": {"DUMP @"}, "CMSk-TYPE": {"DUMP @"},
	"TopK-TYPE": {"TOPK.LIST @ WITHCOUNT"}, "TDIS-TYPE": {"TDIGEST.QUANTILE @ 0 0.3 0.5 0.9 1"}, "TSDB-TYPE": {"TS.RANGE @ - + LATEST"},
	"trietype0": {"FT._SUGRANGE @ 0 -1"},
}

// disguise returns the address of a proxy that hides Sextant's name in INFO, so that the import accepts it as a source. It also replaces
// pairs of texts, which must have equal lengths.
func disguise(t *testing.T, n *proc.Node, pairs ...string) string {
	replacer := strings.NewReplacer(append(pairs, "server_name:sextant", "server_name:unknown")...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	serve := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", n.Addr())
		if err != nil {
			return
		}
		go func() {
			defer server.Close()
			_, _ = io.Copy(server, client)
		}()
		for buf, size := make([]byte, 64<<10), 0; err == nil; {
			if size, err = server.Read(buf); err == nil {
				_, err = io.WriteString(client, replacer.Replace(string(buf[:size])))
			}
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go serve(client)
		}
	}()
	return l.Addr().String()
}

// The packaged peers have no JSON or sketch modules, so Sextant is a source as well.
func TestImportOfRandomWrites(t *testing.T) {
	t.Parallel()
	sources := map[string]string{"sextant": proc.Binary()}
	for _, server := range append(proc.Peers(t, "redis-server"), proc.Redis(t)) {
		sources[proc.PeerOf(server)] = server
	}
	for name, server := range sources {
		for seed := *importSeed; seed < *importSeed+*importSeeds; seed++ {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				t.Parallel()
				from, to := startPeer(t, server), newGrid(t, 3)
				to.formOurs(0)
				more := writeSeeded(t, dial(from), []string{"%d:", "{%d}"}[seed/2%2], seed, writesOfEveryType)
				for range *importRounds {
					more()
				}
				im := startImport(to, disguise(t, from), "--no-verify="+strconv.FormatBool(seed%2 == 0))
				im.await("Ready")
				for range *importRounds {
					more()
				}
				im.Signal(syscall.SIGUSR1)
				im.await("[OK]")
				require.NotContains(t, im.Out.String(), "differs")
				require.NotContains(t, im.Out.String(), "not copied exactly")
				require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
				for _, typ := range value.Types() {
					if name == "sextant" {
						require.NotEmpty(t, from.MustReply("SCAN", 0, "COUNT", 100000, "TYPE", typ.String()).Elems[1].Elems, typ.String())
					}
				}
			})
		}
	}
}
