//go:build integration

package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// shopQueries maps each query to a part of its reply.
var shopQueries = map[string]string{
	"FT.SEARCH shop couch HIGHLIGHT WITHSCORES":                                             "<b>sofa</b>",
	"FT.SEARCH shop oak|sofa SCORER TFIDF WITHSCORES SUMMARIZE LEN 2":                       "... ",
	"FT.SEARCH shop oak|elm SCORER TFIDF.DOCNORM WITHSCORES NOCONTENT":                      "item:",
	"FT.AGGREGATE shop couch|elm SCORER DISMAX ADDSCORES SORTBY 2 @__score DESC":            "__score",
	"FT.SEARCH shop @price>297 NOCONTENT":                                                   "[2 item:298 item:299]", // needs dialect 2
	"FT.HYBRID shop SEARCH couch SCORER TFIDF VSIM @v $q FILTER couch PARAMS 2 q mm LOAD *": "sofa",
	"FT.SPELLCHECK shop oaf|acne|zenith TERMS INCLUDE brands TERMS EXCLUDE brands":          "oak]]] [TERM acne [[0 Acme]]]]",
	"FT.EXPLAIN shop couch":         "sofa(expanded)",
	"FT.SYNDUMP shop":               "[couch [seats] sofa [seats]]",
	"FT.DICTDUMP brands":            "[Acme Zenith]",
	"FT.CONFIG GET default_dialect": "[[DEFAULT_DIALECT 2]]",
}

func storeShop(n *proc.Node) {
	n.MustRetry("FT.CREATE", strings.Fields("shop PREFIX 1 item: SCHEMA text TEXT price NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2"))
	load(n, 300, func(i int) []string {
		text := strings.Repeat("oak ", i%7) + strings.Repeat("sofa ", i%3) + strings.Repeat("elm ", i%5) + strings.Repeat("ash ", i%11)
		return proc.Words("HSET", fmt.Sprint("item:", i), "text", text, "price", i, "v", fmt.Sprintf("%c%c", 'a'+i%23, 'a'+i%26))
	})
	n.Must("FT.SYNUPDATE", "shop", "seats", "sofa", "Couch")
	require.Equal(n.T, "3", n.Must("FT.DICTADD", "brands", "Acme", "Zenith", "Nadir"))
	require.Equal(n.T, "1", n.Must("FT.DICTDEL", "brands", "Nadir", "none"))
	n.Must("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2)
}

func askShop(n *proc.Node) map[string]string {
	replies := map[string]string{}
	for query := range shopQueries {
		reply := proc.Send(n.Addr(), client.Options{}, strings.Fields(query))[0]
		replies[query] = proc.Text(reply)
		if strings.HasPrefix(query, "FT.HYBRID") {
			replies[query] = withoutTime(reply)
		}
	}
	return replies
}

func TestAShopGetsTheSameResultsOnOneServerAndWhileSlotsMove(t *testing.T) {
	t.Parallel()
	alone := proc.NewNode(t, "--save", "").Start()
	c, endpoints := startShards(t)
	storeShop(alone)
	storeShop(endpoints[0])
	want := askShop(alone)
	for query, part := range shopQueries {
		require.Contains(t, want[query], part, query)
	}

	moved, compared := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(compared)
		for last := false; !last && !t.Failed(); {
			select {
			case <-moved:
				last = true
			default:
			}
			for _, n := range append(endpoints, c.Nodes[1]) {
				assert.Equal(t, want, askShop(n))
			}
		}
	}()
	defer func() { <-compared }()
	defer close(moved)
	c.Tool("reshard", c.Nodes[0].Addr(), "--from", c.Nodes[2].ID, "--to", c.Nodes[0].ID, "--slots", "5000", "--yes")
}

func TestSynonymsAndDictionariesFollowTheData(t *testing.T) {
	t.Parallel()
	primary := proc.NewNode(t, "--search-default-dialect", "2").Start()
	storeShop(primary)
	want := askShop(primary)
	primary.Restart()
	require.Equal(t, want, askShop(primary), "from the AOF")

	replica := proc.NewNode(t, "--search-default-dialect", "2", "--replicaof", primary.Host, fmt.Sprint(primary.Port)).Start()
	replica.AwaitInfo("master_link_status", "up")
	require.Equal(t, want, askShop(replica), "from a full sync")

	c, endpoints := startShards(t, "--search-default-dialect", "2")
	primary.Must("SAVE")
	c.Tool("restore", c.Nodes[0].Addr(), primary.Path("dump.rdb"), "--yes")
	require.Equal(t, want, askShop(endpoints[1]), "from a restore")

	endpoints[0].Must("FT.DROPINDEX", "shop")
	backup := t.TempDir() + "/backup"
	c.Tool("backup", c.Nodes[0].Addr(), backup)
	endpoints[0].Must("FLUSHALL")
	require.Equal(t, "[]", endpoints[2].Do("FT.DICTDUMP", "brands"))
	c.Tool("restore", c.Nodes[0].Addr(), backup, "--yes")
	require.Equal(t, "[Acme Zenith]", endpoints[2].Do("FT.DICTDUMP", "brands"), "from a backup without indexes")
}

func TestACursorKeepsItsSynonymsAndDialect(t *testing.T) {
	t.Parallel()
	_, endpoints := startShards(t)
	n := endpoints[0]
	storeShop(n)
	e := &export{index: "shop"}
	e.add(n.MustReply("FT.AGGREGATE", "shop", "couch @price>=0", "LOAD", 1, "@__key", "WITHCURSOR", "COUNT", 5))
	n.Must("FT.SYNUPDATE", "shop", "seats", "ash")
	n.Must("CONFIG", "SET", "search-default-dialect", 1)
	require.Len(t, e.finish(endpoints...), 200)
}

func TestTheDefaultTimeoutEndsAQueryWithoutItsOwn(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "", "--search-timeout", "1").Start()
	n.Must("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	n.Must("HSET", "long", "t", strings.Repeat("oak elm ", 1<<18))
	require.Contains(t, n.Do("FT.SEARCH", "i", "oak", "SUMMARIZE", "TIMEOUT", 60000), "oak elm")
	require.Contains(t, n.Do("FT.SEARCH", "i", "oak", "SUMMARIZE"), "Timeout limit was reached")
}

func TestARepeatedSynonymNeedsAccessToTheIndex(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "").Start()
	n.Must("FT.CREATE", "shop", "PREFIX", 1, "item:", "SCHEMA", "text", "TEXT")
	n.Must("FT.SYNUPDATE", "shop", "seats", "sofa", "couch")
	n.Must("ACL", "SETUSER", "default", "resetkeys", "~other:*")
	require.Regexp(t, "^-NOPERM.*item:", n.Do("FT.SYNUPDATE", "shop", "seats", "sofa"))
}
