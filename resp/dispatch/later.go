package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
)

// Later reports whether name is a command whose Redis 8 forms an Applier understands.
//
// Deprecated: the command table has them all.
func Later(name []byte) bool {
	return slices.ContainsFunc([]string{"SET", "DELEX", "XADD", "XNACK", "XCFGSET", "XIDMPRECORD"},
		func(known string) bool { return command.Is(name, known) })
}
