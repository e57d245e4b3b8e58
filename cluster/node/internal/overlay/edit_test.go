package overlay

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/command/users"
	"github.com/sextantdb/sextant/resp/lua"
)

// The node applies the first attempt of each call, and then edits a competing state that lacks it.
func TestRepeatedAttemptDoesNotSeeItsOwnEffect(t *testing.T) {
	newScripts := func() *lua.Engine { return lua.New(lua.Options{}) }
	table, err := command.New(nil, script.Commands(script.Deps{}), users.Commands(users.Deps{}))
	require.NoError(t, err)
	cfg, err := config.Load(nil, t.TempDir(), nil)
	require.NoError(t, err)
	o := New(cfg, shared.State{})
	o.Attach(Node{
		Table: table, Users: acl.NewList(), Enforce: func(acl.Change) {}, Scripts: newScripts(), NewScripts: newScripts,
		Exclusive: func(f func()) { f() }, Loading: func() bool { return false },
	})
	for _, step := range []struct{ words, reply string }{
		{"FUNCTION|LOAD|#!lua name=lib\nredis.register_function('f', function() end)", "$3\r\nlib\r\n"},
		{"FUNCTION|DELETE|lib", "+OK\r\n"},
		{"ACL|SETUSER|app|>secret", "+OK\r\n"},
		{"ACL|SETUSER|app|<secret", "+OK\r\n"},
		{"ACL|DELUSER|app", ":1\r\n"},
	} {
		argv := bytes.Split([]byte(step.words), []byte("|"))
		cmd, refusal := table.Find(argv)
		require.Empty(t, refusal)
		call := o.Begin(Call{Cmd: cmd, Argv: argv})
		for range 2 {
			d, out := shared.State{}.Edit(), resp.NewWriter(nil, resp.RESP2)
			o.Edit(d, call, out)
			require.Equal(t, step.reply, string(out.Bytes()), step.words)
			require.NoError(t, o.Apply(d.State))
		}
	}
}
