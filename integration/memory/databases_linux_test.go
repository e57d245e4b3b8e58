//go:build memory

package memory_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// keyspaceBytes is used_memory without the other parts that the test changes. Unlike used_memory_dataset, it includes the tables.
func keyspaceBytes(t *testing.T, n *proc.Node) int {
	info := n.Do("INFO", "memory")
	field := func(name string) int {
		value, err := strconv.Atoi(proc.Field(info, name))
		require.NoError(t, err, name)
		return value
	}
	return field("used_memory") - field("mem_slab_slack") - field("used_memory_vm_total") - field("mem_clients_normal")
}

func TestSmallDatabasesStayCloseToPeerSize(t *testing.T) {
	const fill = `for db = ARGV[1], ARGV[2] - 1 do
		redis.call('SELECT', db)
		for i = 0, ARGV[3] - 1 do redis.call('SET', 'key:' .. db .. ':' .. i, string.format('value-%010d', i), unpack(ARGV, 4)) end
	end`
	n := proc.NewNode(t, "--appendonly", "no", "--save", "", "--cluster-enabled", "no", "--databases", "1000").Start()
	// The sizes are the growth of used_memory per database in the leaner of Redis 8.8.0 and Valkey 9.1.0, with these keys.
	for _, c := range []struct{ keys, databases, plain, expiring int }{
		{5, 1000, 457, 675},
		{20, 1000, 1586, 2261},
		{60, 1000, 4220, 5610},
		{200, 400, 13_329, 17_652},
		{20_000, 4, 1_247_448, 1_701_448},
	} {
		for peer, options := range map[int][]any{c.plain: nil, c.expiring: {"EX", 1000}} {
			// The first half pays for the costs that do not depend on the number of databases.
			half := c.databases / 2
			var used [2]int
			for i := range used {
				n.Must(append([]any{"EVAL", fill, 0, i * half, (i + 1) * half, c.keys}, options...)...)
				used[i] = keyspaceBytes(t, n)
			}
			name := fmt.Sprint(c.keys, " keys ", options)
			assert.Greater(t, (used[1]-used[0])/half, c.keys*32, name)
			assert.LessOrEqual(t, (used[1]-used[0])/half, peer*115/100, name)
			n.Must("FLUSHALL", "SYNC")
		}
	}
}
