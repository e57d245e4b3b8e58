//go:build memory

package memory_test

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	server "github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// fixtures adds an element to the key that is named after a group of commands. # is the element's number, and @ is 4 KB of text.
var fixtures = map[command.Group]string{
	command.Array: "ARSET array # @", command.Bloom: "BF.ADD bf #", command.CountMin: "CMS.INCRBY cms # 1",
	command.Cuckoo: "CF.ADD cf #", command.Geo: "GEOADD geo 1 1 #@", command.Hash: "HSET hash #@ 1",
	command.HyperLogLog: "PFADD hyperloglog #", command.JSON: `JSON.ARRAPPEND json $ "@"`, command.List: "RPUSH list @",
	command.Set: "SADD set #@", command.SortedSet: "ZADD sorted_set 1 #@", command.Stream: "XADD stream * f @",
	command.String: "APPEND string @", command.TDigest: "TDIGEST.ADD tdigest #", command.TopK: "TOPK.ADD topk #",
	command.VectorSet: "VADD vector_set VALUES 2 1 # #@",
}

const readScript = "return(redis.call('lrange','list',0,-1))"

// examples has the arguments of the commands for which the grammar yields no valid call, or none with a large reply.
var examples = map[string]string{
	"EVAL_RO": readScript + " 0", "FCALL_RO": "read 0", "KEYS": "10*", "SORT_RO": "list ALPHA", "LCS": "a b",
	"VSIM": "vector_set VALUES 2 1 1 COUNT 100000", "FT.SEARCH": "1 *", "FT.AGGREGATE": "1 * LOAD *",
}

// unavailable are the commands that this test's node or clients cannot call.
var unavailable = map[string]string{
	"CLUSTERSCAN": "needs a cluster", "FT._SHARD": "needs a cluster", "FT.CURSOR": "a cursor has one reader", "OBJECT|FREQ": "needs LFU",
}

func (c *cache) addFixtures() {
	c.Must("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function{function_name='read', flags={'no-writes'}, callback=function() "+readScript+" end}")
	c.writer.do("CMS.INITBYDIM cms 100 5", "TDIGEST.CREATE tdigest", "TOPK.RESERVE topk 10", "JSON.SET json $ []",
		"XGROUP CREATE stream 1 0 MKSTREAM", "GEOADD geo 1 1 1", "FT.CREATE 1 PREFIX 1 hash SCHEMA 1 TAG")
	for i := range 256 * *scale {
		element := strings.NewReplacer("#", fmt.Sprint(i), "@", filler[:4000])
		for _, add := range fixtures {
			c.writer.buffer(element.Replace(add))
		}
		c.writer.do()
	}
}

// guesses are the values to try for a command's arguments. The last one of a list repeats.
var guesses = [][]string{{"1"}, {"0", "-1"}, {"0", "100000"}, {"100000", "0"}, {"-", "+"}, {"+", "-"}, {"0", "1"}}

// arguments fills in the required arguments of a grammar.
func arguments(grammar []command.Arg, key string, value func() string) (words []string) {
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
			words = append(words, arguments(arg.Args[:1], key, value)...)
		case arg.Type == command.Block:
			words = append(words, arguments(arg.Args, key, value)...)
		case arg.Name == "count":
			words = append(words, fmt.Sprint(256**scale))
		case arg.Name == "path":
			words = append(words, "$")
		default:
			words = append(words, value())
		}
	}
	return words
}

// everyRead has a crowd call each read-only command of the table, with the largest reply that it can find.
func everyRead(c *cache) {
	table, err := server.DocTable()
	require.NoError(c.t, err)
	loaded := map[string]string{"EVALSHA_RO": c.Must("SCRIPT", "LOAD", readScript) + " 0"}
	for _, cmd := range table.All() {
		if cmd.Flags&command.ReadOnly == 0 || cmd.Run == nil || unavailable[cmd.FullName()] != "" {
			continue
		}
		key, best, size, last := string(cmd.Group), "", 0, ""
		if fixtures[cmd.Group] == "" {
			key = "string"
		}
		for _, values := range guesses {
			next := -1
			guess := arguments(cmd.Grammar(), key, func() string { next++; return values[min(next, len(values)-1)] })
			call := strings.ReplaceAll(cmd.FullName(), "|", " ") + " " + cmp.Or(examples[cmd.FullName()], loaded[cmd.FullName()], strings.Join(guess, " "))
			if call == last || size > 500_000**scale {
				continue
			}
			last = call
			if reply := c.Send(strings.Fields(call))[0]; reply.Err() == nil {
				var out resp.Writer
				if reply.AppendTo(&out); out.Len() > size {
					best, size = call, out.Len()
				}
			}
		}
		require.NotEmpty(c.t, best, "%s %s needs a fixture or an example", cmd.FullName(), cmd.Args)
		clients := many
		if size < 1000 {
			clients = 4
		}
		c.crowd(best, clients, encode(best), 1)
	}
}
