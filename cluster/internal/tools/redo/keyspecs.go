package redo

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// keySpecs has each command's key specifications, as COMMAND describes them.
type keySpecs map[string][]resp.Value

func newKeySpecs(commands resp.Value) keySpecs {
	const name, specs = 0, 8
	t := keySpecs{}
	for _, c := range commands.Elems {
		if len(c.Elems) > specs {
			t[strings.ToUpper(c.Elems[name].Text())] = c.Elems[specs].Elems
		}
	}
	return t
}

// soleSlot returns the slot of all keys of a command. ok is false if they differ, or if only a node can find them.
func (t keySpecs) soleSlot(argv []string, groups *slot.Groups) (home slot.Slot, ok bool) {
	for _, spec := range t[argv[0]] {
		keys := keysOf(spec, argv)
		if len(keys) == 0 {
			return 0, false
		} else if !ok {
			home, ok = groups.OfString(keys[0]), true
		}
		if slices.ContainsFunc(keys, func(key string) bool { return groups.OfString(key) != home }) {
			return 0, false
		}
	}
	return home, ok
}

// keysOf returns the words from the first to the last key of a specification, or nil unless it begins at a fixed index.
func keysOf(spec resp.Value, argv []string) []string {
	begin, find := int(field(field(field(spec, "begin_search"), "spec"), "index").Int), field(spec, "find_keys")
	if begin <= 0 || begin >= len(argv) || slices.Contains(field(spec, "flags").Texts(), "incomplete") {
		return nil
	}
	number := func(name string) int { return int(field(field(find, "spec"), name).Int) }
	words, first, count := argv[begin:], number("firstkey"), 0
	switch kind := field(find, "type").Text(); {
	case kind == "range" && number("lastkey") < 0:
		count = len(words)
	case kind == "range":
		count = number("lastkey") + 1
	case kind == "keynum" && number("keynumidx") == 0 && number("keystep") == 1:
		count, _ = strconv.Atoi(words[0])
	}
	if first < 0 || count <= 0 || count > len(words)-first {
		return nil
	}
	return words[first : first+count]
}

// field returns an entry of a map, or the zero Value.
func field(v resp.Value, name string) resp.Value {
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if v.Elems[i].Text() == name {
			return v.Elems[i+1]
		}
	}
	return resp.Value{}
}
