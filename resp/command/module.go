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

// SearchModule has the commands of indexes and of suggestions, which several packages serve.
var SearchModule = &Module{Name: "search", Version: 80000}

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

// unsupportedFeatures names the features of Redis and Valkey that this server lacks, with their commands.
var unsupportedFeatures = []struct{ name, commands string }{
	{"Valkey's path hashes", "PHDEL PHGET PHGETALL PHMGET PHMSET PHPATHCOUNT PHPATHDEL PHPATHEXISTS PHPATHSCAN PHPREFIXES PHSCAN PHSET"},
	{"Valkey's ACL roles", "ACL|DELROLE ACL|GETROLE ACL|ROLES ACL|SETROLE"},
	{"Redis's BACKUP; use sextant cluster backup", "BACKUP"},
}

// withUnsupportedFeature adds the reason to the error for an unknown command, if there is one.
func withUnsupportedFeature(err resp.Error, fullName string) resp.Error {
	for _, f := range unsupportedFeatures {
		for name := range strings.FieldsSeq(f.commands) {
			if strings.EqualFold(name, fullName) {
				return resp.Error(strings.TrimSpace(string(err)) + " (Sextant does not support " + f.name + ")")
			}
		}
	}
	return err
}

// unknownCommand adds the reason for the commands of an unsupported module or feature. Clients test for the start of the message.
func unknownCommand(argv [][]byte) resp.Error {
	err := resp.ErrUnknownCommand(argv)
	if name := argv[0]; len(name) > 2 && name[2] == '.' {
		if feature, ok := unsupportedModules[strings.ToUpper(string(name[:2]))]; ok {
			return resp.Error(strings.TrimSpace(string(err)) + " (Sextant does not support " + feature + ")")
		}
	}
	return withUnsupportedFeature(err, string(argv[0][:min(len(argv[0]), longestName)]))
}
