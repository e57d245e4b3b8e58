package json

import (
	"bytes"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	// maxCopiedBytes bounds what a command adds by writing its value at more than one match.
	maxCopiedBytes = 128 << 20

	errTooManyCopies resp.Error = "ERR the value is too large for this many matches; the limit is 128 MB in total"
	errNotAtRoot     resp.Error = "ERR new objects must be created at the root"
)

var precisions = map[string]value.JSONPrecision{
	"FP64": value.JSONFloat64, "FP32": value.JSONFloat32, "FP16": value.JSONFloat16, "BF16": value.JSONBFloat16,
}

type setOptions struct {
	nx, xx    bool
	precision value.JSONPrecision
}

// parseSetOptions reads the words after the value. JSON.MERGE takes only FORMAT.
func (c *call) parseSetOptions(merge bool) (o setOptions, ok bool) {
	for args := c.Argv[4:]; len(args) > 0; args = args[1:] {
		format, conditional := command.Is(args[0], "FORMAT"), o.nx || o.xx
		switch {
		case !merge && !conditional && command.Is(args[0], "NX"):
			o.nx = true
		case !merge && !conditional && command.Is(args[0], "XX"):
			o.xx = true
		case !format && (merge || !command.Is(args[0], "FPHA")):
			c.Fail(resp.ErrSyntax)
			return o, false
		case len(args) == 1:
			return o, c.atMost(0)
		case format:
			args = args[1:]
			if string(args[0]) != "JSON" && string(args[0]) != "STRING" {
				c.Fail("ERR wrong format")
				return o, false
			}
		default:
			args = args[1:]
			o.precision, ok = precisions[strings.ToUpper(string(args[0]))]
			if !ok {
				c.Fail("ERR invalid FPHA type")
				return o, false
			}
		}
	}
	return o, true
}

// inEditOrder sorts matches so that editing one does not move the later ones, and drops duplicates. With outermost, it also
// drops those that lie within another match.
func inEditOrder(matches []value.JSONMatch, outermost bool) []value.JSONMatch {
	if len(matches) < 2 {
		return matches
	}
	slices.SortFunc(matches, func(a, b value.JSONMatch) int { return bytes.Compare(a.Location, b.Location) })
	kept := matches[:1]
	for _, m := range matches[1:] {
		last := kept[len(kept)-1].Location
		if !last.Contains(m.Location) || !outermost && len(m.Location) > len(last) {
			kept = append(kept, m)
		}
	}
	slices.Reverse(kept)
	return kept
}

// mayCopy checks that a value of the given size may be written at n places.
func (c *call) mayCopy(n, size int) (ok bool) {
	if n > 1 {
		c.copiedBytes += int64(n) * int64(size)
	}
	if c.copiedBytes > maxCopiedBytes && !c.Propagated() {
		c.Fail(errTooManyCopies)
		return false
	}
	return true
}

// targets returns where a value goes in the open key, in edit order.
func (c *call) targets(v value.JSONParsed, size int, o setOptions, outermost bool) (targets []value.JSONMatch, ok bool) {
	if !c.exists() {
		c.Fail(errNotAtRoot)
		return nil, false
	}
	var err error
	if !o.nx {
		targets, err = c.query.Locate(c.root, &c.path)
	}
	if err == nil && len(targets) == 0 && !o.xx {
		targets, err = c.query.Vacancy(c.root, &c.path)
	}
	targets = inEditOrder(targets, outermost)
	for _, m := range targets {
		if v.Depth+m.Location.Depth() > value.JSONMaxDepth {
			err = value.ErrJSONTooDeep
		}
	}
	return targets, c.check(err) && c.mayCopy(len(targets), size) && c.mayJournal(targets)
}

func (c *call) set()   { c.setOrMerge("json.set", false) }
func (c *call) merge() { c.setOrMerge("json.merge", true) }

func (c *call) setOrMerge(event string, merge bool) {
	o, ok := c.parseSetOptions(merge)
	if !ok || !c.openPath() {
		return
	}
	v, ok := c.parse(c.Argv[3], o.precision)
	switch {
	case !ok:
		return
	case o.xx && !c.exists(), o.nx && c.exists() && c.path.IsRoot():
		c.Out.Null()
		return
	case c.path.IsRoot() && !(merge && c.exists()):
		c.store(c.builder.Document(), event)
		c.propagateMatches(value.JSONMatch{})
		c.Out.OK()
		return
	}
	targets, ok := c.targets(v, len(c.Argv[3]), o, !merge)
	if !ok {
		return
	}
	if len(targets) == 0 {
		c.Out.Null()
		return
	}
	merge = merge && targets[0].Kind() != 0 // as in Redis, a new member keeps the nulls of a patch
	for _, m := range targets {
		if !merge {
			c.edit().Set(m.Location, v.Node)
		} else {
			c.edit().Merge(m.Location, v.Node)
		}
	}
	c.commit(event)
	c.propagateMatches(targets...)
	c.Out.OK()
}

// mset evaluates all paths before it changes anything, so an error leaves every key as it was.
func (c *call) mset() {
	const words = 3
	if len(c.Argv)%words != 1 {
		c.atMost(0)
		return
	}
	type assignment struct {
		key     []byte
		value   value.JSONNode
		targets []value.JSONMatch
	}
	assignments := make([]assignment, 0, len(c.Argv)/words)
	journaled, extended := append(make([][]byte, 0, len(c.Argv)), c.Argv[0]), false
	for i := 1; i < len(c.Argv); i += words {
		if !c.compile(i+1) || !c.open(c.Argv[i]) {
			return
		}
		v, ok := c.parse(c.Argv[i+2], value.JSONFloat64)
		targets := []value.JSONMatch{{}}
		if ok && !c.path.IsRoot() {
			targets, ok = c.targets(v, len(c.Argv[i+2]), setOptions{}, true)
		}
		if !ok {
			return
		}
		assignments = append(assignments, assignment{c.Argv[i], v.Node, slices.Clone(targets)})
		extended = extended || c.path.Extended
		if !c.path.Extended {
			journaled = append(journaled, c.Argv[i:i+words]...)
			continue
		}
		for _, m := range targets {
			journaled = append(journaled, c.Argv[i], m.Location.Path(), c.Argv[i+2])
		}
	}
	if c.Cmd.Flags&command.Write == 0 { // JSON.PEEKMSET
		c.Out.Int(max(c.copiedBytes, c.journalBytes))
		return
	}
	if extended && len(journaled) > 1 {
		c.PropagateAs(journaled...)
	}
	for _, a := range assignments {
		c.lookUp(a.key)
		if !c.exists() { // the target is the root
			c.unpacked.Load(nil)
			c.editor.Doc = &c.unpacked
		}
		for _, m := range a.targets {
			c.edit().Set(m.Location, a.value)
		}
		c.commit("json.mset")
	}
	c.Out.OK()
}

func (c *call) del() {
	if !c.atMost(3) || !c.openPath() {
		return
	}
	if !c.exists() {
		c.Out.Int(0)
		return
	}
	matches, ok := c.locateMatches()
	if !ok {
		return
	}
	matches = inEditOrder(matches, true)
	c.propagateMatches(matches...)
	// As in Redis, the key goes with the last top-level entry.
	topLevel := 0
	for _, m := range matches {
		if m.Location.Depth() == 1 {
			topLevel++
		}
	}
	if c.path.IsRoot() || topLevel > 0 && topLevel == c.root.Len() {
		c.Txn.Delete(c.key)
		c.Notify(command.EventModule, "json.del", c.key)
	} else {
		for _, m := range matches {
			c.edit().Delete(m.Location)
		}
		c.commit("json.del")
	}
	c.Out.Int(int64(len(matches)))
}

func (c *call) clear() {
	if !c.atMost(3) || !c.openPath() {
		return
	}
	if !c.exists() {
		c.Fail(errNoKey)
		return
	}
	matches, ok := c.locateMatches()
	if !ok {
		return
	}
	matches = inEditOrder(slices.DeleteFunc(matches, func(m value.JSONMatch) bool {
		return !(m.Kind()&containers != 0 && m.Len() > 0 || m.Kind()&numbers != 0 && m.Float() != 0)
	}), true)
	for i, m := range matches {
		if m.Kind()&numbers != 0 {
			matches[i].Node = c.builder.Int(0)
		} else {
			matches[i].Node = c.builder.Empty(m.Kind())
		}
	}
	for _, m := range matches {
		c.edit().Set(m.Location, m.Node)
	}
	c.commit("json.clear")
	c.propagateMatches(matches...)
	c.Out.Int(int64(len(matches)))
}
