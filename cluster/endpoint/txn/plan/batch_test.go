package plan

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/bitmap"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/list"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/command/set"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/command/stream"
	"github.com/sextantdb/sextant/store/slot"
)

func TestOnlySimpleWritesAreBatchable(t *testing.T) {
	table, err := command.New(nil, generic.Commands(generic.Options{}), str.Commands(str.Options{}), list.Commands(list.Options{}),
		list.Blocking(list.Options{}), stream.Commands(stream.Options{}), script.Commands(script.Deps{}),
		set.Commands(set.Options{}), bitmap.Commands(bitmap.Options{}))
	require.NoError(t, err)
	planner := New(table, 2, func() int64 { return 1 << 20 })
	defer planner.Close()
	const alone = -1
	removed := 0 // the keys that the last batchable request removes from
	countGuards := func(line string, db int, watched ...slot.Slot) int {
		r := &Request{Multi: true, Proto: 2, Watched: watched}
		for i, text := range []string{"INCR c", line} {
			argv := bytes.Fields([]byte(text))
			cmd, _ := table.Find(argv)
			r.Commands = append(r.Commands, Command{Cmd: cmd, Argv: argv, DB: i * db})
		}
		p, refusal := planner.Plan(r)
		require.Empty(t, refusal, line)
		if e, ok := p.Batchable(r); ok {
			removed = len(e.Removed)
			return len(e.Added)
		}
		return alone
	}
	for line, want := range map[string]int{
		"MSET a 1 b 2": 0, "DEL a b": 0, "EXPIRE a 1": 0, "SET a 1 NX EX 1": 0, "SADD a x": 0, "LTRIM a 0 9": 0, "LPUSH a x": 1,
		// A small request can add much data, or have a large reply.
		"SETRANGE a 9999999 x": alone, "SETBIT a 9999999 1": alone, "BITOP NOT a {a}2": alone, "SUNIONSTORE a {a}2": alone,
		"SET a 1 GET": alone, "GETEX a EX 1": alone, "LPOP a": alone, "LMOVE a {a}2 LEFT LEFT": alone,
		"APPEND a x": alone, // it can double the value's allocation

		"GET a": alone, "BLPOP a 0": alone, "EVAL x 1 a": alone, "MSETNX a 1 b 2": alone, "XADD a * f v": alone,
		"RENAME a {a}2": alone, "COPY a {a}2": alone, "MOVE a 1": alone, "RESTORE a 0 x": alone,
		"SET a " + strings.Repeat("x", 40000): alone, "DEL" + strings.Repeat(" a b", 200): alone,
	} {
		require.Equal(t, want, countGuards(line, 0), "%.30s", line)
	}
	for line, want := range map[string]int{
		"LTRIM a 0 9": 1, "LREM a 0 x": 1, "SET a 1": 1, "MSET a 1 b 2": 2, "DEL a b d": 3, "UNLINK a": 1,
		"EXPIRE a 0": 1, "PEXPIRE a -1": 1, "EXPIREAT a 1": 1, "PEXPIREAT a 9999999999999": 1,
		"EXPIRE a 60": 0, "PEXPIRE a 60 NX": 0, "PERSIST a": 0, "RPUSH a x": 0, "INCRBY a -1": 0,
	} {
		require.NotEqual(t, alone, countGuards(line, 0), line)
		require.Equal(t, want, removed, line)
	}
	require.Equal(t, alone, countGuards("INCR a", 1), "two databases")
	require.Equal(t, alone, countGuards("INCR a", 0, 5), "a watch")
}
