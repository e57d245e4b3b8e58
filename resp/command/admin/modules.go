package admin

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/array"
	"github.com/sextantdb/sextant/resp/command/internal/json"
	"github.com/sextantdb/sextant/resp/command/internal/sketch"
	"github.com/sextantdb/sextant/resp/command/internal/suggestion"
	"github.com/sextantdb/sextant/resp/command/internal/vectorset"
)

// FilterDefaults are the parameters of Bloom and cuckoo filters that a command does not give.
type FilterDefaults = sketch.Defaults

// BuiltinFilterDefaults returns those of BuiltinModules.
func BuiltinFilterDefaults() FilterDefaults { return sketch.Builtin }

// ConfiguredModules is BuiltinModules with other defaults. filters is called on any event loop, and its result must not change.
// ignored is called when a journaled command creates a filter with a built-in default in place of a configured one.
func ConfiguredModules(filters func() *FilterDefaults, ignored func()) []command.Command {
	return slices.Concat(
		array.Commands(),
		json.Commands(),
		sketch.Commands(filters, ignored),
		suggestion.Commands(),
		vectorset.Commands(),
	)
}
