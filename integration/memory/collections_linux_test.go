//go:build memory

package memory_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
)

// peerSizes has the growth of used_memory per key, in bytes, in the leaner of Redis 8.8.0 and Valkey 9.1.0 with default
// settings. The cases lie on both sides of the length and count limits of the compact encodings.
var peerSizes = []struct {
	command string
	members int
	length  int  // of the first member or hash value
	all     bool // the others have the same length; otherwise they have 8 bytes
	bytes   int

	encoding string
}{
	{"SADD", 1, 64, false, 127, "listpack"},
	{"SADD", 1, 65, false, 230, "hashtable"},
	{"SADD", 1, 100, false, 263, "hashtable"},
	{"SADD", 2, 65, false, 232, "hashtable"},
	{"SADD", 5, 65, false, 337, "hashtable"},
	{"SADD", 20, 300, true, 6803, "hashtable"},
	{"SADD", 130, 8, true, 4447, "hashtable"},
	{"SADD", 513, 8, true, 17237, "hashtable"},
	{"SADD", 1, 2040, false, 2226, "hashtable"},
	{"SADD", 9, 70, true, 977, "hashtable"},
	{"SADD", 512, 0, true, 1330, "intset"},
	{"SADD", 513, 0, true, 12873, "hashtable"},
	{"HSET", 1, 64, false, 118, "listpack"},
	{"HSET", 1, 65, false, 198, "hashtable"},
	{"HSET", 1, 100, false, 245, "hashtable"},
	{"HSET", 2, 65, false, 247, "hashtable"},
	{"HSET", 5, 65, false, 353, "hashtable"},
	{"HSET", 20, 300, true, 7206, "hashtable"},
	{"HSET", 130, 8, true, 1976, "listpack"},
	{"HSET", 513, 8, true, 21157, "hashtable"},
	{"HSET", 1, 2040, false, 2155, "hashtable"},
	{"HSET", 9, 70, true, 994, "hashtable"},
	{"HSETEX", 1, 64, false, 155, "listpackex"},
	{"HSETEX", 1, 65, false, 275, "hashtable"},
	{"HSETEX", 1, 100, false, 307, "hashtable"},
	{"HSETEX", 2, 65, false, 318, "hashtable"},
	{"HSETEX", 5, 65, false, 498, "hashtable"},
	{"HSETEX", 20, 300, true, 7535, "hashtable"},
	{"HSETEX", 130, 8, true, 3680, "listpackex"},
	{"HSETEX", 513, 8, true, 31786, "hashtable"},
	{"HSETEX", 1, 2040, false, 2292, "hashtable"},
	{"HSETEX", 9, 70, true, 1280, "hashtable"},
	{"ZADD", 1, 64, false, 124, "listpack"},
	{"ZADD", 1, 65, false, 954, "skiplist"},
	{"ZADD", 1, 100, false, 998, "skiplist"},
	{"ZADD", 2, 65, false, 999, "skiplist"},
	{"ZADD", 5, 65, false, 1181, "skiplist"},
	{"ZADD", 20, 300, true, 8752, "skiplist"},
	{"ZADD", 130, 8, true, 9956, "skiplist"},
	{"ZADD", 513, 8, true, 37079, "skiplist"},
	{"ZADD", 1, 2040, false, 3260, "skiplist"},
	{"ZADD", 9, 70, true, 1976, "skiplist"},
	{"RPUSH", 1, 100, false, 151, "listpack"},
	{"RPUSH", 20, 300, true, 6102, "listpack"},
	{"RPUSH", 513, 8, true, 5882, "listpack"},
	{"RPUSH", 1, 8200, false, 10358, "quicklist"},
}

func TestSmallCollectionsStayCloseToPeerSize(t *testing.T) {
	const fill = "for i = 1, ARGV[1] do redis.call(ARGV[3], '{u}' .. ARGV[2] .. ':' .. i, unpack(ARGV, 4)) end"
	n := proc.NewNode(t, "--appendonly", "no", "--save", "").Start()
	for _, c := range peerSizes {
		var args []any
		if c.command == "HSETEX" {
			args = []any{"EX", 9999, "FIELDS", c.members}
		}
		for i := range c.members {
			switch c.command {
			case "HSET", "HSETEX":
				args = append(args, fmt.Sprint("f", i))
			case "ZADD":
				args = append(args, i)
			}
			member, length := fmt.Sprint(i), 8
			if c.all || i == 0 {
				length = c.length
			}
			args = append(args, strings.Repeat("m", max(length-len(member), 0))+member)
		}
		// The first batch pays for the costs that do not depend on the number of keys.
		keys := min(2000, 200_000/c.bytes+10)
		var used [2]int
		for i, prefix := range []string{"a", "b"} {
			n.Must(append([]any{"EVAL", fill, 0, keys, prefix, c.command}, args...)...)
			used[i] = n.Number("used_memory_dataset")
		}
		assert.Equal(t, c.encoding, n.Must("OBJECT", "ENCODING", "{u}a:1"), "%+v", c)
		assert.Greater(t, used[1]-used[0], keys*c.length, "%+v", c)
		assert.LessOrEqual(t, (used[1]-used[0])/keys, c.bytes*115/100, "%+v", c)
		n.Must("FLUSHALL", "SYNC")
	}
}
