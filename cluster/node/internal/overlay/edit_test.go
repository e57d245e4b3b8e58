package overlay

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/lua"
)

// The node applies the first attempt of each call, and then a competing state that lacks it.
func TestRepeatedAttemptDoesNotSeeItsOwnEffect(t *testing.T) {
	newScripts := func() *lua.Engine { return lua.New(lua.Options{}) }
	o := &Overlay{node: Node{Scripts: newScripts(), NewScripts: newScripts, Exclusive: func(f func()) { f() }}}
	o.Forget()
	table, err := command.New(nil, script.Commands(script.Deps{Engine: o.node.Scripts}))
	require.NoError(t, err)
	for _, step := range []struct{ words, reply string }{
		{"FUNCTION|LOAD|#!lua name=lib\nredis.register_function('f', function() end)", "$3\r\nlib\r\n"},
		{"FUNCTION|DELETE|lib", "+OK\r\n"},
	} {
		argv := bytes.Split([]byte(step.words), []byte("|"))
		cmd, refusal := table.Find(argv)
		require.Empty(t, refusal)
		call := o.Begin(Call{Cmd: cmd, Argv: argv})
		for range 2 {
			d, out := shared.State{}.Edit(), resp.NewWriter(nil, resp.RESP2)
			o.Edit(d, call, out)
			require.Equal(t, step.reply, string(out.Bytes()))
			require.Len(t, d.Of(shared.Library), 1)
			require.NoError(t, o.applyLibraries(d.State))
			require.NoError(t, o.applyLibraries(shared.State{}))
		}
	}
}
