package overlay

import (
	"bytes"
	"strings"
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

func newAttached(t *testing.T) *Overlay {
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
	return o
}

func parseCall(t *testing.T, o *Overlay, words string) Call {
	argv := bytes.Split([]byte(words), []byte("|"))
	cmd, refusal := o.node.Table.Find(argv)
	require.Empty(t, refusal)
	return Call{Cmd: cmd, Argv: argv}
}

// The node applies the first attempt of each call, and then edits a competing state that lacks it.
func TestRepeatedAttemptDoesNotSeeItsOwnEffect(t *testing.T) {
	o := newAttached(t)
	for _, step := range []struct{ words, reply string }{
		{"FUNCTION|LOAD|#!lua name=lib\nredis.register_function('f', function() end)", "$3\r\nlib\r\n"},
		{"FUNCTION|DELETE|lib", "+OK\r\n"},
		{"ACL|SETUSER|app|>secret", "+OK\r\n"},
		{"ACL|SETUSER|app|<secret", "+OK\r\n"},
		{"ACL|DELUSER|app", ":1\r\n"},
	} {
		call := o.Begin(parseCall(t, o, step.words))
		for range 2 {
			d, out := shared.State{}.Edit(), resp.NewWriter(nil, resp.RESP2)
			o.Edit(d, call, out)
			require.Equal(t, step.reply, string(out.Bytes()), step.words)
			require.NoError(t, o.Apply(d.State))
		}
	}
}

// Another node has removed the password "old", and this node then gets a command on its client port.
func TestRemovalOfAPasswordCanBeRepeatedOnAnotherNode(t *testing.T) {
	hash := func(password string) string {
		rule, _ := passwordRule(">" + password)
		return rule
	}
	for _, c := range []struct {
		rules     string
		lagging   bool   // this node has not applied the removal yet
		passwords string // afterwards; empty if the command fails
	}{
		{rules: "<old", passwords: "kept"},
		{rules: "<old", lagging: true, passwords: "kept"},
		{rules: "!" + hash("old")[1:], passwords: "kept"},
		{rules: "<old|>new|<kept", passwords: "new"},
		{rules: ">old|<old", passwords: "kept"},
		{rules: "<mistyped"},
	} {
		o, state := newAttached(t), shared.State{}
		edit := func(call Call) string {
			d, out := state.Edit(), resp.NewWriter(nil, resp.RESP2)
			o.Edit(d, o.Begin(call), out)
			state = d.State
			return string(out.Bytes())
		}
		edit(parseCall(t, o, "ACL|SETUSER|app|>old|>kept"))
		require.NoError(t, o.Apply(state))
		edit(parseCall(t, o, "ACL|SETUSER|app|<old"))
		if !c.lagging {
			require.NoError(t, o.Apply(state))
		}
		call, isShared := o.SharedPart(state, parseCall(t, o, "ACL|SETUSER|app|"+c.rules))
		require.True(t, isShared)
		reply := edit(call)
		if c.passwords == "" {
			require.Contains(t, reply, "does not exist", c.rules)
			continue
		}
		require.Equal(t, "+OK\r\n", reply, c.rules)
		require.NoError(t, o.Apply(state))
		require.Equal(t, hash(c.passwords), strings.Join(passwordsIn(o.rulesHere("app")), " "), c.rules)
	}
}
