// Package split describes the commands of a journal or a replication stream: where their keys are, and which steps on single keys
// have the same effect. The archiver, a restore, a standby and an import all use it. It does not know where an operand comes from,
// and opens no connections.
package split

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// Table has an entry for each command, or "COMMAND|SUBCOMMAND", of one server. It is immutable.
type Table map[string]Entry

// Entry says where the keys of a command are.
type Entry struct {
	SoleKey int // the index of the key, if the command takes exactly one

	writes   bool
	firstKey int // 0 unless it is at a fixed index
	specs    []resp.Value
}

// NewTable reads the reply to COMMAND.
func NewTable(commands resp.Value) Table {
	const name, flags, first, last, specs, subcommands = 0, 2, 3, 4, 8, 9
	t := Table{}
	for list := slices.Clone(commands.Elems); len(list) > 0; list = list[1:] {
		c := list[0].Elems
		if len(c) <= subcommands {
			continue
		}
		list = append(list, c[subcommands].Elems...)
		e := Entry{writes: slices.Contains(c[flags].Texts(), "write"), specs: c[specs].Elems}
		if c[first].Int > 0 && c[first].Int == c[last].Int && !slices.Contains(c[flags].Texts(), "movablekeys") {
			e.SoleKey = int(c[first].Int)
		}
		if len(e.specs) > 0 {
			e.firstKey = number(e.specs[0], "begin_search", "spec", "index") + number(e.specs[0], "find_keys", "spec", "firstkey")
		}
		full := strings.ToUpper(c[name].Text())
		t[full] = e
		if container, _, isSub := strings.Cut(full, "|"); isSub && e.writes { // the writes of one container agree
			t[container] = Entry{writes: true, firstKey: e.firstKey}
		}
	}
	return t
}

// field returns a value in nested maps, or the zero Value.
func field(v resp.Value, path ...string) resp.Value {
	for _, name := range path {
		entries := v.Elems
		for v = (resp.Value{}); len(entries) >= 2; entries = entries[2:] {
			if entries[0].Text() == name {
				v = entries[1]
			}
		}
	}
	return v
}

func number(v resp.Value, path ...string) int { return int(field(v, path...).Int) }

// FirstKey returns the index of the first key of a journaled command, or 0 if it has none at a fixed index. name is in upper case.
func (t Table) FirstKey(name []byte) int {
	if e := t[string(name)]; e.writes {
		return e.firstKey
	}
	return 1
}

// soleKey returns the index of the key of a command that takes exactly one, or 0.
func (t Table) soleKey(argv []string) int {
	at := t[argv[0]].SoleKey
	if at == 0 && len(argv) > 1 {
		at = t[argv[0]+"|"+strings.ToUpper(argv[1])].SoleKey
	}
	if at >= len(argv) {
		return 0
	}
	return at
}

// Keys returns a superset of the keys of a command, or nil if only the server can find them.
func (t Table) Keys(argv []string) (keys []string) {
	for _, spec := range t[argv[0]].specs {
		words := keysOf(spec, argv)
		if len(words) == 0 {
			return nil
		}
		keys = append(keys, words...)
	}
	return keys
}

// keysOf returns the words from the first to the last key of a specification, or nil unless it begins at a fixed index.
func keysOf(spec resp.Value, argv []string) []string {
	begin, find := number(spec, "begin_search", "spec", "index"), field(spec, "find_keys", "spec")
	if begin <= 0 || begin >= len(argv) || slices.Contains(field(spec, "flags").Texts(), "incomplete") {
		return nil
	}
	words, first, count := argv[begin:], number(find, "firstkey"), 0
	switch kind := field(spec, "find_keys", "type").Text(); {
	case kind == "range" && number(find, "lastkey") < 0:
		count = len(words)
	case kind == "range":
		count = number(find, "lastkey") + 1
	case kind == "keynum" && number(find, "keynumidx") == 0 && number(find, "keystep") == 1:
		count, _ = strconv.Atoi(words[0])
	}
	if first < 0 || count <= 0 || count > len(words)-first {
		return nil
	}
	return words[first : first+count]
}

// WrittenKeys returns the keys that a reply to COMMAND GETKEYSANDFLAGS does not mark as read-only.
func WrittenKeys(reply resp.Value) (keys []string) {
	for _, k := range reply.Elems {
		if len(k.Elems) == 2 && !slices.Contains(k.Elems[1].Texts(), "RO") {
			keys = append(keys, k.Elems[0].Text())
		}
	}
	return keys
}
