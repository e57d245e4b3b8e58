package plan

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/stream"
	"github.com/sextantdb/sextant/store/value"
)

func TestLimitedStreamsShareTheReadLimit(t *testing.T) {
	table, err := command.New(nil, stream.Commands(stream.Options{Limits: value.UsualLimits}))
	require.NoError(t, err)
	p := New(table, 1, func() int64 { return 1000 })
	defer p.Close()
	for options, want := range map[string]string{
		"XREAD COUNT 5":                     "XREAD COUNT 5",
		"XREAD MAXSIZE 100":                 "XREAD MAXSIZE 100",
		"XREAD MAXSIZE 9000":                "XREAD MAXSIZE 9000 MAXSIZE 4000",
		"XREAD MAXCOUNT 5":                  "XREAD MAXCOUNT 5 MAXSIZE 4000",
		"XREADGROUP GROUP g c MAXSIZE 9000": "XPEEKGROUP GROUP g c MAXSIZE 9000 MAXSIZE 4000",
	} {
		argv := bytes.Fields([]byte(options + " STREAMS a b 0 0"))
		cmd, _ := table.Find(argv)
		plan, refusal := p.Plan(&Request{Proto: 2, Commands: []Command{{Cmd: cmd, Argv: argv}}})
		require.Empty(t, refusal)
		require.Equal(t, want+" STREAMS a 0", string(bytes.Join(plan.Unit.Ops[0].Argv, []byte(" "))))
	}
}
