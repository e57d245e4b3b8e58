package command

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Module names a built-in command set that Redis provides as a module. Clients probe for the name and the version.
type Module struct {
	Name    string
	Version int
}

func modulesOf(commands []*Command) (modules []*Module) {
	for _, c := range commands {
		if c.Module != nil && !slices.ContainsFunc(modules, func(m *Module) bool { return *m == *c.Module }) {
			modules = append(modules, c.Module)
		}
	}
	return modules
}

// Modules returns the modules that the commands belong to. The caller must not modify the result.
func (t *Table) Modules() []*Module { return t.modules }

// WriteModules appends the reply to MODULE LIST.
func (t *Table) WriteModules(w *resp.Writer) {
	w.Array(len(t.modules))
	for _, m := range t.modules {
		w.Map(4)
		w.BulkString("name")
		w.BulkString(m.Name)
		w.BulkString("ver")
		w.Int(int64(m.Version))
		w.BulkString("path")
		w.BulkString("")
		w.BulkString("args")
		w.Array(0)
	}
}

// unsupportedModules maps the prefix of a module's commands to what the module provides.
var unsupportedModules = map[string]string{"FT": "this search command", "TS": "this time series command"}

// unknownCommand adds the reason for the commands of an unsupported module. Clients test for the start of the message.
func unknownCommand(argv [][]byte) resp.Error {
	err := resp.ErrUnknownCommand(argv)
	if name := argv[0]; len(name) > 2 && name[2] == '.' {
		if feature, ok := unsupportedModules[strings.ToUpper(string(name[:2]))]; ok {
			return resp.Error(strings.TrimSpace(string(err)) + " (Sextant does not support " + feature + ")")
		}
	}
	return err
}
