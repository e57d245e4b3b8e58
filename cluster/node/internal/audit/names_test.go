package audit_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/node/internal/audit"
	"github.com/sextantdb/sextant/resp/command"
)

// sampleName returns a valid value for an argument that names a setting, an index, a user or a node, or else "".
func sampleName(cmd *command.Command, arg command.Arg) string {
	is := func(names string) bool {
		return arg.Type == command.StringArg && slices.Contains(strings.Fields(names), arg.Name)
	}
	switch {
	case cmd.Group == command.Sentinel && is("parameter option"):
		return "down-after-milliseconds"
	case is("parameter"):
		return "maxmemory"
	case is("index alias master-name primary-name nodename"):
		return "sample-" + arg.Name
	case is("username") && cmd.Flags&command.NoAuth == 0 && !strings.Contains(cmd.Name, "MIGRATE"): // a login has its own record, and a migration's user is another server's
		return "sample-user"
	case is("node-id node importing migrating sender-id receiver-id"):
		return strings.Repeat("a", 40)
	case is("host") && !cmd.HasKeys():
		return "sample.host"
	case is("ip"):
		return "192.0.2.7"
	}
	return ""
}

// call is a sequence of arguments, and the names among them.
type call struct{ words, names []string }

// callsOf returns a call for each choice among the alternatives in args. It includes all optional arguments.
func callsOf(cmd *command.Command, args []command.Arg) []call {
	if len(args) == 0 {
		return []call{{}}
	}
	var heads, all []call
	switch arg := args[0]; arg.Type {
	case command.PureToken:
		heads = []call{{}}
	case command.Block:
		heads = callsOf(cmd, arg.Args)
	case command.OneOf:
		for i := range arg.Args {
			heads = append(heads, callsOf(cmd, arg.Args[i:i+1])...)
		}
	default:
		heads = []call{{words: []string{"1"}}}
		if name := sampleName(cmd, arg); name != "" {
			heads = []call{{[]string{name}, []string{name}}}
		}
	}
	tails := callsOf(cmd, args[1:])
	for i := range max(len(heads), len(tails)) {
		head, tail := heads[i%len(heads)], tails[i%len(tails)]
		all = append(all, call{slices.Concat(strings.Fields(args[0].Token), head.words, tail.words), slices.Concat(head.names, tail.names)})
	}
	return all
}

func TestEveryCommandRecordsTheSettingsIndexesUsersAndNodesThatItNames(t *testing.T) {
	table, err := node.DocTable()
	require.NoError(t, err)
	checked := 0
	for _, cmd := range table.All() {
		for _, c := range callsOf(cmd, cmd.Grammar()) {
			if cmd.Run == nil || len(c.names) == 0 {
				continue
			}
			var written bytes.Buffer
			l, err := audit.Open(audit.Options{
				Stream: &written, Table: table, Node: func() string { return "" }, HideKeys: func() bool { return false },
				IsDirective: func(name string) bool { return name == "maxmemory" },
			})
			require.NoError(t, err)
			argv := bytes.Fields([]byte(strings.ReplaceAll(cmd.FullName(), "|", " ") + " " + strings.Join(c.words, " ")))
			l.ConsoleCommand("", "", 0, argv)
			require.Zero(t, l.Close())
			for _, name := range c.names {
				assert.Contains(t, written.String(), `"`+name+`"`, "set Audit.Objects in the entry of %s", cmd.FullName())
				checked++
			}
		}
	}
	require.Greater(t, checked, 50)
}
