package admin

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/array"
	"github.com/sextantdb/sextant/resp/command/internal/json"
	"github.com/sextantdb/sextant/resp/command/internal/sketch"
	"github.com/sextantdb/sextant/resp/command/internal/vectorset"
)

// BuiltinModules returns the commands of the data types that Redis 8 added, most of which MODULE LIST names.
func BuiltinModules() []command.Command {
	return slices.Concat(
		array.Commands(),
		json.Commands(),
		sketch.Commands(),
		vectorset.Commands(),
	)
}
