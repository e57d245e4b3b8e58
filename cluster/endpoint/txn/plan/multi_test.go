package plan

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/list"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/command/stream"
)

func TestIntentsHoldOnlyWritesThatAllMembersKnow(t *testing.T) {
	table, err := command.New(nil, list.Commands(list.Options{}), stream.Commands(stream.Options{}), admin.BuiltinModules())
	require.NoError(t, err)
	p := New(table, 1, func() int64 { return 1 << 20 })
	defer p.Close()
	for line, isNew := range map[string]bool{
		"LMOVE a a LEFT LEFT":                         false,
		"LMOVEM a a LEFT LEFT":                        true,
		"XREADGROUP GROUP MAXCOUNT 1 STREAMS a >":     false,
		"XREADGROUP GROUP g c MAXCOUNT 1 STREAMS a >": true,
		"XREADGROUP x x x GROUP STREAMS a >":          false,
		"JSON.SET a $[?@.b] [1]":                      false,
		"JSON.SET a $[?!@.b] [1]":                     true,
	} {
		argv := bytes.Fields([]byte(line))
		cmd, _ := table.Find(argv)
		for _, mixed := range []bool{false, true} {
			_, refusal := p.Plan(&Request{Multi: true, BelowLevel2: mixed, Commands: []Command{{Cmd: cmd, Argv: argv}}})
			require.Equal(t, isNew && mixed, refusal != "", line)
		}
	}
}

func TestJSONMSetIsSplitOnlyIfItsDryRunIsValid(t *testing.T) {
	table, err := command.New(nil, script.Commands(script.Deps{}), admin.BuiltinModules())
	require.NoError(t, err)
	p := New(table, 1, func() int64 { return 1 << 20 })
	defer p.Close()
	parse := func(line string) Command {
		argv := bytes.Fields([]byte(line))
		cmd, _ := table.Find(argv)
		return Command{Cmd: cmd, Argv: argv}
	}
	mset := parse("JSON.MSET a $ 1 b $ 2")
	for earlier, copied := range map[string]bool{
		"JSON.GET a": false, "JSON.DEL {a}x": false, "EVAL_RO x 1 a": false, "JSON.DEL b": true, "EVAL x 1 {a}x": true,
	} {
		require.Equal(t, []bool{copied, copied, false}, chooseCopies([]Command{parse(earlier), mset, parse("JSON.DEL a")}), earlier)
	}
	for _, mixed := range []bool{false, true} {
		plan, _ := p.Plan(&Request{BelowLevel2: mixed, Commands: []Command{mset}})
		require.Equal(t, mixed, len(plan.Unit.Operands) > 0, "documents are copied only for an earlier release")
		_, refusal := p.Plan(&Request{Multi: true, BelowLevel2: mixed, Commands: []Command{mset}})
		require.Equal(t, mixed, refusal != "")
	}
}
