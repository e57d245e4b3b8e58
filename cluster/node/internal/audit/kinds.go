package audit

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// commandKind returns the kind of a command's calls, apart from its actions. It is never command.AuditByFlags.
func commandKind(cmd *command.Command) command.AuditKind {
	if cmd.Audit.Kind != command.AuditByFlags {
		return cmd.Audit.Kind
	}
	// A write without keys is a flush, or changes a function, an index or a whole database.
	changes := cmd.Flags&(command.Admin|command.Write) != 0 || cmd.Dist.Script == dist.FlushesScripts
	reports := cmd.Flags&command.ReadOnly != 0 || cmd.Dist.Has(dist.Reports)
	if cmd.Run == nil || cmd.HasKeys() || !changes || reports {
		return command.AuditOrdinary
	}
	return command.AuditChange
}

func administers(cmd *command.Command) bool { return commandKind(cmd) != command.AuditOrdinary }

// kindOf returns the kind of a call with a valid arity.
func kindOf(cmd *command.Command, argv [][]byte) command.AuditKind {
	kind := commandKind(cmd)
	if kind == command.AuditOrdinary || cmd.Dist.TraitsOf(argv)&dist.Reports != 0 || isProbe(cmd, argv) {
		return command.AuditOrdinary
	}
	if args := argumentsOf(cmd, argv); cmd.Audit.Actions != nil && len(args) > 0 {
		if action, listed := cmd.Audit.Actions[strings.ToUpper(string(args[0]))]; listed {
			return action
		}
	}
	return kind
}

// isProbe reports whether a call only tests the permission for its command.
func isProbe(cmd *command.Command, argv [][]byte) bool {
	equal := func(arg []byte, word string) bool { return string(arg) == word }
	return cmd.Audit.Probe != nil && slices.EqualFunc(argumentsOf(cmd, argv), cmd.Audit.Probe, equal)
}

// argumentsOf returns the words that follow the command's name.
func argumentsOf(cmd *command.Command, argv [][]byte) [][]byte {
	if cmd.Parent() != nil {
		return argv[2:]
	}
	return argv[1:]
}
