package plan

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/script"
)

func TestJSONMSetIsSplitOnlyIfItsDryRunIsValid(t *testing.T) {
	table, err := command.New(nil, script.Commands(script.Deps{}), admin.ConfiguredModules(nil, nil))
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
	plan, _ := p.Plan(&Request{Commands: []Command{mset}})
	require.Empty(t, plan.Unit.Operands, "no document is copied")
	_, refusal := p.Plan(&Request{Multi: true, Commands: []Command{mset}})
	require.Empty(t, refusal)
}
