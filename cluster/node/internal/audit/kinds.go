package audit

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// kind says how a call is recorded.
type kind uint8

const (
	ordinary kind = iota // only for the users in audit-users
	change               // before it runs, and again with its outcome
	routine              // a step that tools and other servers repeat, so equal ones are counted
)

// exceptions are the commands whose kind does not follow from their flags.
var exceptions = map[string]kind{
	"client|no-evict": ordinary,
	"cluster|probe":   ordinary,
	"pfselftest":      ordinary,
	"replconf":        ordinary,

	"function|kill": change,
	"script|kill":   change,

	"cluster|forward":                  routine,
	"cluster|txnstep":                  routine,
	"cluster|txnwait":                  routine,
	"sentinel|is-master-down-by-addr":  routine,
	"sentinel|is-primary-down-by-addr": routine,
}

// actions are the exceptions that depend on the first argument.
var actions = map[string]map[kind][]string{
	"cluster|archive":  {ordinary: {"STATUS"}, routine: {"READ", "RETAINED", "CUT", "ACK", "REPORT"}},
	"cluster|shape":    {routine: {"HOLD"}},
	"cluster|standby":  {ordinary: {"STATUS"}, routine: {"APPLY", "INDEXES", "REPORT", "SETTINGS"}},
	"sentinel|config":  {ordinary: {"GET"}},
	"sharedstate|load": {ordinary: {"CHECK"}},
}

func commandKind(cmd *command.Command) kind {
	if k, listed := exceptions[cmd.LowerName()]; listed {
		return k
	}
	// A write without keys is a flush, or changes a function, an index or a whole database.
	changes := cmd.Flags&(command.Admin|command.Write) != 0 || cmd.Dist.Script == dist.FlushesScripts
	reports := cmd.Flags&command.ReadOnly != 0 || cmd.Dist.Has(dist.Reports)
	if cmd.Run == nil || cmd.HasKeys() || !changes || reports {
		return ordinary
	}
	return change
}

func administers(cmd *command.Command) bool { return commandKind(cmd) != ordinary }

// kindOf returns the kind of a call with a valid arity.
func kindOf(cmd *command.Command, argv [][]byte) kind {
	k := commandKind(cmd)
	if k == ordinary || cmd.Dist.TraitsOf(argv)&dist.Reports != 0 {
		return ordinary
	}
	for exception, words := range actions[cmd.LowerName()] {
		if slices.Contains(words, strings.ToUpper(string(argv[2]))) {
			return exception
		}
	}
	return k
}
