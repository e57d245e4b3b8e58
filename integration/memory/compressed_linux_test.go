//go:build memory

package memory_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	server "github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

const (
	// The plain size of each form is such that a command that leaves most of it expanded exceeds the bound.
	compressedMaxMB, plainMB = 32, 48
	// A long list or stream has a node for each stride of elements.
	stride = 14
)

// form is one way in which values are compressed.
type form struct {
	name   string
	groups []command.Group
	build  string // the Lua that fills the key "template", after prelude
	kb     int    // the plain size of one key or node
	long   bool   // one key has all the nodes
}

var forms = []form{
	{"string", []command.Group{command.String, command.Bitmap, command.Generic}, "add('SET', text(49000))", 48, false},
	{"hash", []command.Group{command.Hash}, "add('HSET', 1, 1, 'f', text(49000)) add('HEXPIRE', 9999, 'FIELDS', 1, 1)", 48, false},
	{"set", []command.Group{command.Set}, "add('SADD', 1, 3, text(49000))", 48, false},
	{"sorted set", []command.Group{command.SortedSet, command.Geo}, "add('ZADD', 0, 1, 1, 3, 2, text(49000), 3, 4)", 48, false},
	{"short list", []command.Group{command.List}, "add('RPUSH', 1, 1, text(24500), 1, 1)", 24, false},
	{"document", []command.Group{command.JSON}, `add('JSON.SET', '$', '{"a":[1,2],"b":true,"n":1,"s":"s","t":"'..text(1900)..'"}')`, 2, false},
	{"long list", []command.Group{command.List},
		"for i = 0, ARGV[1] - 1 do add('RPUSH', 1, i * 14 + 1) for j = 1, 12 do add('RPUSH', text(5200)) end end", 61, true},
	{"stream", []command.Group{command.Stream},
		"for i = 1, ARGV[1] * 14 do add('XADD', i, 'f', text(3500)) end " +
			"redis.call('XGROUP', 'CREATE', 'template', 1, 0) " +
			"for i = 1, ARGV[1] do redis.call('XCLAIM', 'template', 1, 'c', 0, i * 14 - 13, 'FORCE', 'JUSTID') end", 48, true},
}

// prelude defines the functions of form.build. A run of equal bytes at the very end of a value would be slow to decode.
const prelude = `local function text(n) return string.rep('v', n - 20) .. 'abcdefghijklmnopqrst' end
local function add(verb, ...) redis.call(verb, 'template', ...) end
`

// edits has the arguments of the commands for which the grammar yields no call that edits the value, or none that edits much of it.
// K is the key, # a position, and N the number of positions.
var edits = map[string][]string{
	"BITFIELD": {"K SET u8 0 1"}, "BITOP": {"OR K K"}, "COPY": {"K other REPLACE"}, "GETEX": {"K EX 9999"},
	"RENAME": {"K other"}, "RENAMENX": {"K other"}, "HSETNX": {"K new 1"}, "SMOVE": {"K other 1"}, "ZINCRBY": {"K 5 1"},
	"XTRIM": {"K MINID 20", "K MINID 9999999 ACKED"}, "XACKDEL": {"K 1 IDS N #"}, "XACK": {"K 1 #"},
	"XNACK": {"K 1 FAIL IDS N #"}, "XCFGSET": {"K IDMP-MAXSIZE 5"}, "XGROUP|DELCONSUMER": {"K 1 c"},
	"HGETEX": {"K PERSIST FIELDS 1 1"}, "ZREMRANGEBYLEX": {"K - [1"}, "GEORADIUS": {"K -180 -85.0511 100 KM STORE other"},
	"GEORADIUSBYMEMBER": {"K 1 1 KM STORE other"},
	"XDELEX":            {"K IDS N #"}, "XADD": {"K MINID # * f 1"},
	"XREADGROUP": {"GROUP 1 c COUNT 14 NOACK STREAMS K >"}, "XCLAIM": {"K 1 c 0 # FORCE"},
	"JSON.SET": {"K $.n 2"}, "JSON.MSET": {"K $.n 2"}, "JSON.MERGE": {"K $.n 2"}, "JSON.DEL": {"K $.n"}, "JSON.FORGET": {"K $.n"},
	"JSON.CLEAR": {"K $.a"}, "JSON.TOGGLE": {"K $.b"}, "JSON.STRAPPEND": {`K $.s "s"`}, "JSON.ARRAPPEND": {"K $.a 1"},
	"JSON.ARRINSERT": {"K $.a 0 1"}, "JSON.ARRPOP": {"K $.a"}, "JSON.ARRTRIM": {"K $.a 0 0"}, "JSON.NUMINCRBY": {"K $.n 1"},
	"JSON.NUMMULTBY": {"K $.n 2"},
}

// noEdit lists the commands that fail on a compressed value or leave it as it is, and those that a script cannot send.
var noEdit = strings.Fields(`INCR INCRBY INCRBYFLOAT INCREX DECR DECRBY DELIFEQ SETNX MSETNX PERSIST SORT
	BLESS|SET BLESS|CLEAR HIMPORT|SET MIGRATE RESTORE RESTORE-ASKING`)

// sweep runs a command on each key, or at each node of the one key.
const sweep = `for i = 1, ARGV[1] do
	local call = {}
	for a = 3, #ARGV do
		call[a - 2] = ({K = ARGV[2] == 'true' and 'k1' or 'k' .. i, N = 1, ['#'] = ARGV[2] == 'true' and i * 14 - 13 or 1})[ARGV[a]] or ARGV[a]
	end
	redis.pcall(unpack(call))
end`

// compressedNode is a full node with the keys of one form.
type compressedNode struct {
	*cache
	form
	count int // of the keys or nodes
}

func startCompressed(t *testing.T, f form) *compressedNode {
	c := &compressedNode{cache: &cache{t: t}, form: f, count: plainMB << 10 / f.kb}
	c.Node = proc.NewNode(t, "--save", "", "--value-compression", "yes", "--maxmemory", fmt.Sprint(compressedMaxMB, "mb"),
		"--maxmemory-policy", "volatile-ttl", "--busy-reply-threshold", "0", "--list-max-listpack-size", "-5",
		"--stream-node-max-bytes", "0", "--stream-node-max-entries", fmt.Sprint(stride),
		"--hash-max-listpack-value", "64000", "--set-max-listpack-value", "64000", "--zset-max-listpack-value", "64000").Start()
	c.Must("EVAL", prelude+f.build, 0, c.count)
	c.Await("the template is compressed", func() bool { return c.MustReply("MEMORY", "USAGE", "template").Int < int64(c.plainBytes()/4) })
	return c
}

func (c *compressedNode) plainBytes() int {
	if c.long {
		return plainMB << 20
	}
	return c.kb << 10
}

// reset restores the keys, and fills the node with values that it can evict.
func (c *compressedNode) reset() {
	keys := c.count
	if c.long {
		keys = 1
	}
	c.Must("EVAL", "redis.call('DEL', 'other') for i = 1, ARGV[1] do redis.call('COPY', 'template', 'k' .. i, 'REPLACE') end", 0, keys)
	for c.number("memory", "used_memory") < (compressedMaxMB-1)<<20 {
		c.next++
		c.Must("SET", fmt.Sprint("filler", c.next), filler[:500_000], "EX", 9999)
	}
}

// changes reports whether a call changes a copy of the template.
func (c *compressedNode) changes(call string) bool {
	c.Must("DEL", "other")
	c.Must("COPY", "template", "k1", "REPLACE")
	before := c.number("persistence", "rdb_changes_since_last_save")
	c.sweep(call, 1)
	return c.number("persistence", "rdb_changes_since_last_save") > before
}

func (c *compressedNode) sweep(call string, count int) {
	require.NoError(c.t, c.Send(append([]string{"EVAL", sweep, "0", fmt.Sprint(count), fmt.Sprint(c.long)}, strings.Fields(call)...))[0].Err())
}

// calls returns the calls of a command that change the value. Only a long value gets more than one.
func (c *compressedNode) calls(cmd *command.Command) (calls []string) {
	candidates := slices.Clone(edits[cmd.FullName()])
	for _, values := range [][]string{{"#"}, {"0", "#"}, {"0", "1"}, {"1", "2"}, {"2"}, {"4000000000000", "1"}, {"4000000000", "1"}} {
		for _, count := range []string{"0", "1"} {
			next := -1
			words := arguments(cmd.Grammar(), "K", count, func() string { next++; return values[min(next, len(values)-1)] })
			candidates = append(candidates, strings.Join(words, " "))
		}
	}
	for _, args := range slices.Compact(candidates) {
		call := strings.ReplaceAll(cmd.FullName(), "|", " ") + " " + args
		if (len(calls) == 0 || c.long && len(calls) < 3) && !slices.Contains(calls, call) && c.changes(call) {
			calls = append(calls, call)
		}
	}
	return calls
}

// run sends a call in a script. If its last argument is a position, it also sends one command with all positions.
func (c *compressedNode) run(call string) {
	c.reset()
	c.sweep(call, c.count)
	if c.long && strings.HasSuffix(call, "#") {
		c.reset()
		words := strings.Fields(strings.NewReplacer(" K ", " k1 ", " N ", fmt.Sprint(" ", c.count, " "), "#", "1").Replace(call))
		for i := 1; i < c.count; i++ {
			words = append(words, fmt.Sprint(i*stride+1))
		}
		c.Send(words) // most commands refuse further arguments
	}
	require.LessOrEqual(c.t, rss.Peak(c.Node), rss.Bound(compressedMaxMB<<20)+outsideBytes/2, call)
}

func TestEveryWriteToCompressedValuesKeepsTheBound(t *testing.T) {
	table, err := server.DocTable()
	require.NoError(t, err)
	for _, f := range forms {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c, ran := startCompressed(t, f), 0
			for _, cmd := range table.All() {
				if cmd.Flags&command.Write == 0 || len(cmd.Keys) == 0 || cmd.Run == nil || !slices.Contains(f.groups, cmd.Group) ||
					slices.Contains(noEdit, cmd.FullName()) {
					continue
				}
				calls := c.calls(cmd)
				if len(calls) == 0 {
					t.Errorf("%s %s needs an entry in edits or noEdit", cmd.FullName(), cmd.Args)
				}
				ran++
				if c.count > 10_000 && ran > 3 && !soak.Enabled() { // so many keys take long, and the commands share one editor
					continue
				}
				for _, call := range calls {
					c.run(call)
				}
			}
			t.Logf("peak: %d of %d MB", rss.Peak(c.Node)>>20, rss.Bound(compressedMaxMB<<20)>>20)
		})
	}
}

func TestEditsKeepValuesCompressedAfterTurningItOff(t *testing.T) {
	c := startCompressed(t, forms[1])
	c.Must("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "0")
	c.Must("EVAL", "for i = 1, ARGV[1] do redis.call('COPY', 'template', 'k' .. i) end", 0, c.count)
	c.Must("CONFIG", "SET", "value-compression", "no")
	c.Must("CONFIG", "SET", "maxmemory", fmt.Sprint(compressedMaxMB, "mb"))
	for i := range c.count {
		c.Must("HPEXPIRE", fmt.Sprint("k", i+1), 1, "FIELDS", 1, 1)
	}
	c.Await("the fields expire", func() bool { return c.number("stats", "expired_subkeys") == c.count })
	for i := range c.count {
		c.Must("HSET", fmt.Sprint("k", i+1), "new", 1)
	}
	require.LessOrEqual(t, rss.Peak(c.Node), rss.Bound(compressedMaxMB<<20)+outsideBytes/2)
}
