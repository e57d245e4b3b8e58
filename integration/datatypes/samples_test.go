package datatypes

import (
	"fmt"
	"math"
	"strings"
)

const maxArrayIndex = "18446744073709551614"

// sample describes a value at any size. Commands are words separated by spaces; the key is inserted after the name,
// unless the word $key gives its position.
type sample struct {
	typ, variant string
	// element returns the command that adds element i, and finish runs after the last one.
	element func(i int) string
	finish  []string
	// read are commands that together return the whole value. Their replies are compared in order unless unordered is set.
	read      []string
	unordered bool
	// changes each make the value different. DEBUG DIGEST notices them, and so does import verification.
	changes []string
	// hiddenChanges are changes that DEBUG DIGEST ignores in Redis, but that import verification must notice.
	hiddenChanges []string
	// inline is set if the value is a payload at any size, and compact if it never grows beyond one piece.
	inline, compact bool
	// fillsSlabs is set if the large value has so many small blocks that copies share few slabs, which leaves little to compact.
	fillsSlabs bool
	// otherRedisDigest is set if DEBUG DIGEST is known to differ from that of the latest Redis.
	otherRedisDigest bool
	// noRedisDigest is set if Redis would not finish DEBUG DIGEST.
	noRedisDigest bool
	// module is set if the packaged Redis lacks the type, which needs a module or a later version.
	module bool
	// create returns the command that precedes the first element, if the type needs one. n is the number of elements.
	create func(n int) string
}

const (
	smallElements = 3
	largeElements = 4000
	future        = "4102444800000" // 2100-01-01 in milliseconds
)

// longText exceeds the default length limit of the listpack encodings.
var longText = strings.Repeat("l", 100)

func text(i int) string { return fmt.Sprintf("element-%05d-%s", i, strings.Repeat("x", 20)) }

// arrayText fills the chunks of an array, so that they use the largest slabs. The samples then trim the array to a fraction of
// a slab. Otherwise deleting a copy would free whole slabs and leave checkCompaction nothing to measure.
func arrayText(i int) string { return text(i) + strings.Repeat("y", 20) }

// samples has at least one entry for each type of value.Types.
var samples = []sample{
	{
		typ: "string", inline: true,
		element: func(i int) string { return "APPEND " + text(i) },
		read:    []string{"GET"},
		changes: []string{"APPEND x", "SETRANGE 9 y"},
	},
	{
		typ: "string", variant: "compressible", inline: true, compact: true,
		element: func(i int) string { return "SET " + text(i) + longText },
		read:    []string{"GET"},
		changes: []string{"APPEND x", "SETRANGE 9 y"},
	},
	{
		typ: "string", variant: "integer", inline: true, compact: true,
		element: func(i int) string { return fmt.Sprint("DECRBY ", i) },
		read:    []string{"GET"},
		changes: []string{"INCR"},
	},
	{
		typ:     "list",
		element: func(i int) string { return "RPUSH " + text(i) },
		finish:  []string{"RPUSH 17"},
		read:    []string{"LRANGE 0 -1"},
		changes: []string{"LSET 1 other", "RPOP", "LMOVE $key $key LEFT RIGHT"},
	},
	{
		typ:     "set",
		element: func(i int) string { return "SADD " + text(i) },
		read:    []string{"SMEMBERS"}, unordered: true,
		changes: []string{"SADD other", "SREM " + text(1)},
	},
	{
		typ: "set", variant: "integers",
		element: func(i int) string { return fmt.Sprint("SADD ", i, " ", -i, " ", i<<40) },
		read:    []string{"SMEMBERS"}, unordered: true,
		changes: []string{"SREM 1"},
	},
	{
		typ: "set", variant: "long member",
		element: func(i int) string { return "SADD " + text(i) },
		finish:  []string{"SADD 17 " + longText},
		read:    []string{"SMEMBERS"}, unordered: true,
		changes: []string{"SADD other", "SREM " + longText},
	},
	{
		typ: "set", variant: "expiring", module: true,
		element: func(i int) string { return fmt.Sprintf("SADDEX PXAT 41024448%05d MEMBERS 1 %s", i, text(i)) },
		finish:  []string{"SADD 17"},
		read:    []string{"SMEMBERS", "SPEXPIRETIME MEMBERS 3 17 " + text(1) + " " + text(2)}, unordered: true,
		changes:       []string{"SPERSIST MEMBERS 1 " + text(1), "SREM 17"},
		hiddenChanges: []string{"SPEXPIREAT 4200000000000 MEMBERS 1 " + text(2)},
	},
	{
		typ: "set", variant: "long expiring member", module: true,
		element: func(i int) string { return "SADD " + text(i) },
		finish:  []string{"SADDEX PXAT " + future + " MEMBERS 2 17 " + longText},
		read:    []string{"SMEMBERS", "SPEXPIRETIME MEMBERS 2 17 " + text(1)}, unordered: true,
		changes: []string{"SPERSIST MEMBERS 1 17", "SREM " + longText},
	},
	{
		typ:     "zset",
		element: func(i int) string { return fmt.Sprintf("ZADD %v %s", float64(i)/4, text(i)) },
		finish:  []string{"ZADD -inf lowest inf highest 5000000 round"},
		read:    []string{"ZRANGE 0 -1 WITHSCORES"},
		changes: []string{"ZINCRBY 1e-9 " + text(1), "ZREM lowest"},
	},
	{
		typ: "zset", variant: "inexact",
		otherRedisDigest: true, // Sextant hashes 17 digits of a score, as Redis 7.0 does
		element:          func(i int) string { return fmt.Sprintf("ZADD %v %s", float64(i)/3, text(i)) },
		finish:           []string{"ZADD 1e300 huge 5e-324 tiny"},
		read:             []string{"ZRANGE 0 -1 WITHSCORES"},
		changes:          []string{"ZADD 0 tiny"},
	},
	{
		typ:     "hash",
		element: func(i int) string { return fmt.Sprintf("HSET field%d %s", i, text(i)) },
		read:    []string{"HGETALL"}, unordered: true,
		changes: []string{"HSET field1 other", "HSET field1 " + text(2) + " field2 " + text(1), "HDEL field1"},
	},
	{
		typ: "hash", variant: "expiring",
		element: func(i int) string { return fmt.Sprintf("HSET field%d %s", i, text(i)) },
		finish:  []string{"HPEXPIREAT " + future + " FIELDS 2 field0 field2"},
		read:    []string{"HGETALL", "HPEXPIRETIME FIELDS 3 field0 field1 field2"}, unordered: true,
		changes:       []string{"HPERSIST FIELDS 1 field0"},
		hiddenChanges: []string{"HPEXPIREAT 4102444800001 FIELDS 1 field0"},
	},
	{
		typ: "hash", variant: "long value",
		element: func(i int) string { return fmt.Sprintf("HSET field%d %d", i, i) },
		finish:  []string{"HSET long " + longText},
		read:    []string{"HGETALL"}, unordered: true,
		changes: []string{"HSET long short", "HDEL field1"},
	},
	{
		typ: "hash", variant: "long expiring value",
		element: func(i int) string { return fmt.Sprintf("HSET field%d %d", i, i) },
		finish:  []string{"HSET long " + longText, "HPEXPIREAT " + future + " FIELDS 2 long field2"},
		read:    []string{"HGETALL", "HPEXPIRETIME FIELDS 3 long field1 field2"}, unordered: true,
		changes: []string{"HPERSIST FIELDS 1 long"},
	},
	{
		typ:     "stream",
		element: func(i int) string { return fmt.Sprintf("XADD %d-1 field %s", i+1, text(i)) },
		finish: []string{
			"XGROUP CREATE $key group 0", "XREADGROUP GROUP group alice COUNT 2 STREAMS $key >",
			"XDEL 1-1", // its pending entry stays
			"XADD 9000-0 field last", "XDEL 9000-0",
		},
		read:    []string{"XRANGE - +", "XPENDING group", "XINFO GROUPS $key"},
		changes: []string{"XADD 9001-0 field other", "XDEL 3-1"},
		hiddenChanges: []string{
			"XSETID 9002-0", "XACK group 2-1", "XCLAIM group bob 0 2-1", "XGROUP SETID $key group 3-1", "XGROUP CREATE $key other 0",
		},
	},
	{
		typ: "vectorset", module: true, fillsSlabs: true,
		element: func(i int) string {
			return fmt.Sprintf(`VADD VALUES 3 %d %d 9 %s EF 16 SETATTR {"n":%d}`, i%61-30, i/61-30, text(i), i)
		},
		finish:  []string{"VADD VALUES 3 1 2 3 last", "VREM " + text(0)},
		read:    []string{"VRANGE - +", "VINFO", "VSIM ELE last WITHSCORES WITHATTRIBS", "VLINKS last", "VEMB last RAW"},
		changes: []string{"VADD VALUES 3 2 4 6 last", "VSETATTR last {}", "VREM " + text(1)},
	},
	{
		typ: "vectorset", variant: "projected", module: true, fillsSlabs: true,
		element: func(i int) string {
			return fmt.Sprintf("VADD REDUCE 2 VALUES 3 %d %d 9 %d NOQUANT M 4 EF 8", i%61-30, i/61-30, i)
		},
		read:    []string{"VRANGE - +", "VINFO", "VSIM VALUES 3 1 2 3 WITHSCORES"},
		changes: []string{"VADD REDUCE 2 VALUES 3 1 2 3 1 NOQUANT M 4"},
	},
	{
		typ:           "array",
		element:       func(i int) string { return "ARINSERT " + arrayText(i) },
		finish:        []string{"ARDELRANGE 1500 4000", "ARSEEK 3", "ARINSERT 17 1.5 2.0", "ARDEL 1"},
		read:          []string{"ARSCAN 0 " + maxArrayIndex, "ARNEXT"},
		changes:       []string{"ARSET 0 other", "ARSET 1 other", "ARDEL 2", "ARRING 2 x"},
		hiddenChanges: []string{"ARSEEK 1"},
	},
	{
		typ: "array", variant: "sparse",
		noRedisDigest: true,
		element:       func(i int) string { return fmt.Sprint("ARSET ", uint64(i)<<52, " ", arrayText(i)) },
		finish:        []string{fmt.Sprint("ARDELRANGE ", 1500<<52, " ", maxArrayIndex), "ARSEEK " + maxArrayIndex, "ARINSERT last"},
		read:          []string{"ARSCAN 0 " + maxArrayIndex, "ARNEXT"},
		changes:       []string{"ARDEL " + maxArrayIndex, "ARSET 1000 other"},
		hiddenChanges: []string{"ARSEEK 0"},
	},
	{
		typ: "ReJSON-RL", module: true,
		element: func(i int) string {
			if i == 0 {
				return `JSON.SET $ {"first":null}`
			}
			return fmt.Sprintf(`JSON.SET $.member%d ["%s",%d.5,{"a":null}]`, i, text(i), i)
		},
		read:    []string{"JSON.GET"},
		changes: []string{"JSON.NUMINCRBY $.member1[1] 1", "JSON.DEL $.first", "JSON.ARRINSERT $.member2 0 1"},
	},
	{
		typ: "ReJSON-RL", variant: "nested", module: true,
		element: func(i int) string {
			switch {
			case i == 0:
				return `JSON.SET $ [{"a\"\\":[[]],"":""}]`
			case i%3 == 0:
				return fmt.Sprintf(`JSON.STRAPPEND $[0][""] "é\n%s"`, text(i))
			case i%3 == 1:
				return fmt.Sprintf(`JSON.ARRAPPEND $[0].*[0] "%s"`, text(i))
			}
			return fmt.Sprint("JSON.ARRAPPEND $ ", -i)
		},
		read:    []string{"JSON.GET"},
		changes: []string{"JSON.ARRPOP $[0].*[0] 0", `JSON.STRAPPEND $[0].* "x"`},
	},
	{
		typ: "MBbloom--", module: true,
		create:  func(n int) string { return fmt.Sprint("BF.RESERVE 1e-30 ", n/2) },
		element: func(i int) string { return "BF.ADD " + text(i) },
		read:    []string{"BF.INFO", "BF.MEXISTS other " + text(1), "BF.SCANDUMP 1"},
		changes: []string{"BF.ADD other"},
	},
	{
		typ: "MBbloomCF", module: true,
		create:  func(n int) string { return fmt.Sprint("CF.RESERVE ", 8*n, " EXPANSION 2") },
		element: func(i int) string { return "CF.ADD " + text(i) },
		finish:  []string{"CF.INSERT ITEMS a a a a a a"},
		read:    []string{"CF.INFO", "CF.COUNT a", "CF.SCANDUMP 1"},
		changes: []string{"CF.ADD a", "CF.DEL " + text(1)},
	},
	{
		typ: "CMSk-TYPE", module: true,
		create:  func(n int) string { return fmt.Sprint("CMS.INITBYDIM ", 2*n, " 3") },
		element: func(i int) string { return fmt.Sprint("CMS.INCRBY ", text(i), " ", i) },
		read:    []string{"CMS.INFO", "CMS.QUERY other " + text(2)},
		changes: []string{"CMS.INCRBY other 1", "CMS.MERGE $key 1 $key WEIGHTS 2"},
	},
	{
		typ: "TopK-TYPE", module: true,
		create:  func(n int) string { return fmt.Sprint("TOPK.RESERVE 250 ", n, " 3 0.9") },
		element: func(i int) string { return fmt.Sprint("TOPK.INCRBY ", text(i), " ", 1+i%9) },
		read:    []string{"TOPK.INFO", "TOPK.LIST WITHCOUNT", "TOPK.COUNT " + text(1)},
		changes: []string{"TOPK.INCRBY other 100"},
	},
	{
		typ: "TDIS-TYPE", module: true,
		create: func(int) string { return "TDIGEST.CREATE $key COMPRESSION 2000" },
		element: func(i int) string {
			return fmt.Sprint("TDIGEST.ADD ", float64(i*7919%3000)/3, strings.Repeat(" 500", i/3900))
		},
		read:    []string{"TDIGEST.QUANTILE 0 0.1 0.5 0.99 1", "TDIGEST.RANK 1 500", "TDIGEST.TRIMMED_MEAN 0 1"},
		changes: []string{"TDIGEST.ADD 1", "TDIGEST.RESET"},
	},
	{
		typ: "trietype0", module: true,
		element: func(i int) string { return fmt.Sprint("FT.SUGADD ", text(i), " ", float64(i%100-1)/3, " PAYLOAD ", i) },
		finish:  []string{"FT.SUGADD Éclair inf", "FT.SUGDEL " + text(0)},
		read:    []string{"FT._SUGRANGE 0 -1", "FT.SUGGET elment FUZZY WITHSCORES WITHPAYLOADS"},
		changes: []string{"FT.SUGADD éclair inf", "FT.SUGADD " + text(1) + " 1 INCR", "FT.SUGADD Éclair inf PAYLOAD p", "FT.SUGDEL " + text(2)},
	},
	{
		typ: "TSDB-TYPE", module: true,
		create: func(int) string { return "TS.CREATE $key CHUNK_SIZE 1024 LABELS room 1" },
		element: func(i int) string { // irregular times and values, which compress badly
			return fmt.Sprint("TS.ADD ", i<<40+i*i*i*7919%(1<<39), " ", math.Sin(float64(i)))
		},
		read:    []string{"TS.RANGE - +", "TS.GET"},
		changes: []string{"TS.ADD 5 1", "TS.DEL 0 0", "TS.ALTER LABELS room 2"},
	},
}
