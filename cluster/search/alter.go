package search

import (
	"bytes"
	"slices"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/command"
)

// FT.ALTER builds a new index. Its predecessor keeps following the writes, and answers the questions that name no added field.

// extends reports whether next is old with more fields.
func extends(next, old *ft.Definition) bool {
	a, b := next.Args(), old.Args()
	return len(next.Fields) > len(old.Fields) && len(a) > len(b) && slices.EqualFunc(a[:len(b)], b, bytes.Equal) &&
		string(a[len(b)]) == next.Fields[len(old.Fields)].Path
}

// predecessorFor returns the complete index that a new definition extends, or nil.
func (s *indexSet) predecessorFor(def *ft.Definition) *index {
	old := s.catalog.Find(def.Name)
	if old == nil {
		return nil
	}
	x := s.byDigest[old.Digest]
	if earlier := x.predecessor.Load(); earlier != nil {
		x = earlier
	}
	if !x.isBuilt() || !extends(def, x.def.Definition) {
		return nil
	}
	return x
}

// dropPredecessor reports whether x had one.
func (n *indexer) dropPredecessor(x *index) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if x.predecessor.Swap(nil) == nil {
		return false
	}
	n.replaceLocked(n.current.Load().catalog, false)
	return true
}

// supersede drops the predecessor of a built index. While the graphs are being built, it waits until vector searches would not have to
// scan many more vectors.
func (n *indexer) supersede(x *index) {
	old := x.predecessor.Load()
	if old != nil && (x.complete.Load() || x.Info(ft.Scope{}).Unlinked <= old.Info(ft.Scope{}).Unlinked+smallDatabase) {
		n.dropPredecessor(x)
	}
}

// mayUse reports whether a question may refer to a field. A parser cannot tell, because dialect 1 and LOAD accept unknown names.
func (q *question) mayUse(f ft.Field) bool {
	name, returned := []byte(f.Name), 0
	for i := 1; i < len(q.args); i++ {
		arg := q.args[i]
		// RETURN reads a key's own field without the schema.
		returned--
		if returned >= 0 && f.Name == f.Path {
			continue
		}
		if i > 2 && !q.Aggregate && command.Is(q.args[i-1], "RETURN") {
			returned, _ = strconv.Atoi(string(arg))
		}
		if bytes.Equal(arg, name) && (i > 1 || q.Op == opTags) || refersTo(unescape(arg), unescape(name)) {
			return true
		}
	}
	return false
}

func unescape(text []byte) []byte { return bytes.ReplaceAll(text, []byte(`\`), nil) }

// refersTo looks for @name, and for the later names in @a|b:word.
func refersTo(text, name []byte) bool {
	for at := bytes.IndexByte(text, '@'); at >= 0; at = bytes.IndexAny(text, "@|") {
		text = bytes.TrimSpace(text[at+1:])
		rest, found := bytes.CutPrefix(text, name)
		if next, _ := utf8.DecodeRune(rest); found && next != '_' && !unicode.IsLetter(next) && !unicode.IsDigit(next) {
			return true
		}
	}
	return false
}
