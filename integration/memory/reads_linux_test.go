//go:build memory

package memory_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	server "github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// fixtures adds an element to the key that is named after a group of commands. # is the element's number, and @ is 4 KB of text.
var fixtures = map[command.Group]string{
	command.Array: "ARSET array # @", command.Bloom: "BF.ADD bf #", command.CountMin: "CMS.INCRBY cms # 1",
	command.Cuckoo: "CF.ADD cf #", command.Geo: "GEOADD geo 1 1 #@", command.Hash: "HSET hash #@ 1",
	command.HyperLogLog: "PFADD hyperloglog #", command.JSON: `JSON.ARRAPPEND json $ "@"`, command.List: "RPUSH list @",
	command.Set: "SADD set #@", command.SortedSet: "ZADD sorted_set 1 #@", command.Stream: "XADD stream * f @",
	command.String: "APPEND string @", command.TDigest: "TDIGEST.ADD tdigest #", command.TopK: "TOPK.ADD topk #",
	command.VectorSet: "VADD vector_set VALUES 2 1 # #@", command.TimeSeries: "TS.ADD timeseries #00 #",
	command.Suggestion: "FT.SUGADD suggestion 1# 1 PAYLOAD @",
}

const readScript = "return(redis.call('lrange','list',0,-1))"

// examples has the arguments of the commands for which the grammar yields no valid call, or none with a large reply.
var examples = map[string]string{
	"EVAL_RO": readScript + " 1 list", "FCALL_RO": "read 1 list", "KEYS": "10*", "SORT_RO": "list ALPHA", "LCS": "a b",
	"CLUSTERSCAN": "0-{b}-0 COUNT 1000",
	"FT.SUGGET":   "suggestion 1 MAX 100000 WITHPAYLOADS",
	"FT.HYBRID":   "1 SEARCH * VSIM @v $q LOAD * PARAMS 2 q ab",
	"VSIM":        "vector_set VALUES 2 1 1 COUNT 100000", "FT.SEARCH": "1 *", "FT.AGGREGATE": "1 * LOAD *",
	"TS.RANGE": "timeseries - + AGGREGATION avg,min,max 1 EMPTY", "TS.QUERYINDEX": "l=1", "TS.MGET": "WITHLABELS FILTER l=1",
	"TS.MRANGE": "- + AGGREGATION avg,min,max 1 EMPTY FILTER l=1", "TS.MREVRANGE": "- + AGGREGATION avg 1 EMPTY FILTER l=1 GROUPBY l REDUCE sum",
}

// unavailable are the commands that a crowd cannot call as they are.
var unavailable = map[string]string{"FT._SHARD": "only nodes send it", "FT.CURSOR": "see cursorReaders", "OBJECT|FREQ": "needs LFU"}

func (c *cache) addFixtures() {
	writer := c.dialClient()
	c.clients.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function{function_name='read', flags={'no-writes'}, callback=function() "+readScript+" end}")
	writer.do("CMS.INITBYDIM cms 100 5", "TDIGEST.CREATE tdigest", "TOPK.RESERVE topk 10", "JSON.SET json $ []", "TS.CREATE timeseries LABELS l 1",
		"XGROUP CREATE stream 1 0 MKSTREAM", "GEOADD geo 1 1 1", "FT.CREATE 1 PREFIX 1 hash SCHEMA 1 TAG v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2")
	for i := range 256 * *scale {
		element := strings.NewReplacer("#", fmt.Sprint(i), "@", filler[:4200])
		for _, add := range fixtures {
			writer.buffer(element.Replace(add))
		}
		writer.do()
	}
}

// guesses are the values to try for a command's arguments. The last one of a list repeats.
var guesses = [][]string{{"1"}, {"0", "-1"}, {"0", "100000"}, {"100000", "0"}, {"-", "+"}, {"+", "-"}, {"0", "1"}}

// arguments fills in the required arguments of a grammar.
func arguments(grammar []command.Arg, key, count string, value func() string) (words []string) {
	for _, arg := range grammar {
		if arg.Optional && arg.Name != "count" && arg.Name != "path" {
			continue
		}
		if arg.Token != "" {
			words = append(words, arg.Token)
		}
		switch {
		case arg.Type == command.PureToken:
		case arg.Type == command.KeyArg:
			words = append(words, key)
		case arg.Type == command.OneOf:
			words = append(words, arguments(arg.Args[:1], key, count, value)...)
		case arg.Type == command.Block:
			words = append(words, arguments(arg.Args, key, count, value)...)
		case arg.Name == "count":
			words = append(words, count)
		case arg.Name == "path":
			words = append(words, "$")
		default:
			words = append(words, value())
		}
	}
	return words
}

// everyRead has a crowd call each read-only command of the table, with the largest reply that it can find. Through the endpoint,
// only the soak goes on with the commands of a route after one has had a large reply.
func everyRead(c *cache) {
	c.occupy()
	table, err := server.DocTable()
	require.NoError(c.t, err)
	loaded := map[string]string{"EVALSHA_RO": c.clients.Must("SCRIPT", "LOAD", readScript) + " 1 list"}
	covered := map[string]bool{} // the routes of the endpoint that have had a large reply
	for _, cmd := range table.All() {
		if cmd.Flags&command.ReadOnly == 0 || cmd.Run == nil || unavailable[cmd.FullName()] != "" {
			continue
		}
		route := fmt.Sprint(cmd.Dist.Place, cmd.Dist.Merge, cmd.Dist.Split, cmd.Flags&(command.RunsScript|command.Blocking))
		if c.clients != c.Node && covered[route] && !soak.Enabled() {
			continue
		}
		node, dial := c.clients, c.dialClient
		if cmd.Dist.Place == dist.ClusterPort {
			node, dial = c.Node, c.dial
			if c.clients == c.Node {
				continue
			}
		}
		key, best, size, last := string(cmd.Group), "", 0, ""
		if fixtures[cmd.Group] == "" {
			key = "string"
		}
		for _, values := range guesses {
			next := -1
			guess := arguments(cmd.Grammar(), key, fmt.Sprint(256**scale), func() string { next++; return values[min(next, len(values)-1)] })
			call := strings.ReplaceAll(cmd.FullName(), "|", " ") + " " + cmp.Or(examples[cmd.FullName()], loaded[cmd.FullName()], strings.Join(guess, " "))
			if call == last || size > 500_000**scale {
				continue
			}
			last = call
			if reply := node.Send(strings.Fields(call))[0]; reply.Err() == nil {
				var out resp.Writer
				reply.AppendTo(&out)
				if out.Len() > size {
					best, size = call, out.Len()
				}
			}
		}
		require.NotEmpty(c.t, best, "%s %s needs a fixture or an example", cmd.FullName(), cmd.Args)
		covered[route] = covered[route] || size > 500_000
		clients := many
		if size < 1000 {
			clients = 4
		}
		c.crowdOn(dial, best, slices.Repeat([][]byte{encode(best)}, clients), 1)
	}
}

// cursorReaders search for all rows. Then they open cursors until the budget refuses one, and then read them.
func cursorReaders(c *cache) {
	c.clients.Must("FT.CREATE", "rows", "PREFIX", 1, "row:", "SCHEMA", "n", "NUMERIC")
	defer c.clients.Must("FT.DROPINDEX", "rows", "DD")
	writer := c.dialClient()
	for i := range 256 * *scale {
		writer.buffer(fmt.Sprint("HSET row:", i, " n ", i, " text ", filler[:4000]))
	}
	writer.do()
	c.crowd("FT.SEARCH", 2*many, encode("FT.SEARCH rows * LIMIT 0 10000"), 1)
	var reads [][]byte
	for len(reads) < 2*many {
		reply := c.clients.Send(strings.Fields("FT.AGGREGATE rows * LOAD 2 n text WITHCURSOR COUNT 1"))[0]
		if err := reply.Err(); err != nil {
			require.ErrorContains(c.t, err, "OOM")
			break
		}
		id := reply.Elems[1].Int
		defer c.clients.Do("FT.CURSOR", "DEL", "rows", id)
		reads = append(reads, encode(fmt.Sprint("FT.CURSOR READ rows ", id, " COUNT 100000")))
	}
	c.crowdOn(c.dialClient, "FT.CURSOR", reads, 1)
}
