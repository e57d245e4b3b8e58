package channel

import (
	"bytes"

	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/resp/internal/prefixmap"
)

const (
	nodePatterns = 8  // a node with this many patterns passes new ones on to its children
	maxLiterals  = 6  // depth of the index
	literalBytes = 64 // of each literal after the prefix, this many bytes are indexed
)

// pattern is a subscribed pattern, linked among those of its patternNode.
type pattern struct {
	members
	prev, next *pattern
}

// patternNode is a node of a tree that indexes patterns by their literal parts, so that a message is matched only against
// patterns that can fit. The root's children are keyed by prefix; deeper nodes by a literal that occurs later in the channel.
// Most patterns have a node of their own, so it stores nothing that can be derived.
type patternNode struct {
	literal  string
	first    *pattern                     // head of the list of its patterns
	children *prefixmap.Map[*patternNode] // nil in a leaf
}

// Key implements slot.Keyed.
func (n *patternNode) Key() (int, string) { return 0, n.literal }

// child returns the child for a literal, adding it if necessary.
func (n *patternNode) child(literal string) *patternNode {
	if n.children == nil {
		n.children = new(prefixmap.Map[*patternNode])
	}
	child := n.children.Get(literal)
	if child == nil {
		child = &patternNode{literal: literal}
		n.children.Add(child)
	}
	return child
}

// path returns the literals of the nodes that may hold e, from the root down.
func (e *pattern) path() []string {
	literals := glob.Literals(e.name, maxLiterals)
	for i := 1; i < len(literals); i++ {
		literals[i] = literals[i][:min(len(literals[i]), literalBytes)]
	}
	return literals
}

func (n *patternNode) full() bool {
	count := 0
	for e := n.first; e != nil && count < nodePatterns; e = e.next {
		count++
	}
	return count == nodePatterns
}

// insert adds e below the root n.
func (n *patternNode) insert(e *pattern) {
	for _, literal := range e.path() {
		n = n.child(literal)
		if !n.full() {
			break
		}
	}
	if n.first != nil {
		n.first.prev = e
	}
	e.next, n.first = n.first, e
}

// remove takes e out of the tree below the root n.
func (n *patternNode) remove(e *pattern) {
	if e.next != nil {
		e.next.prev = e.prev
	}
	if e.prev != nil {
		e.prev.next = e.next
	} else {
		n.removeHead(e, e.path())
	}
}

// removeHead unlinks e from the node on path whose list it heads, and prunes the nodes that become empty.
func (n *patternNode) removeHead(e *pattern, path []string) {
	if n.first == e {
		n.first = e.next
		return
	}
	child := n.children.Get(path[0])
	child.removeHead(e, path[1:])
	if child.first == nil && child.children == nil {
		n.children.Delete(child)
		if n.children.Len() == 0 {
			n.children = nil
		}
	}
}

// candidates calls visit once for each pattern below the root n that may match channel.
func (n *patternNode) candidates(channel []byte, visit func(*pattern)) {
	if n.children == nil {
		return
	}
	for child := range n.children.Matching(channel) {
		child.descend(channel, visit)
	}
}

// descend visits n's patterns and follows the first occurrence of each child's literal. text begins with n's literal.
func (n *patternNode) descend(text []byte, visit func(*pattern)) {
	for e := n.first; e != nil; e = e.next {
		visit(e)
	}
	if n.children == nil {
		return
	}
	rest := text[len(n.literal):]
	if n.children.Len() <= len(rest) { // fewer children than positions to look up
		for child := range n.children.Values() {
			if i := bytes.Index(rest, []byte(child.literal)); i >= 0 {
				child.descend(rest[i:], visit)
			}
		}
		return
	}
	seen := map[*patternNode]bool{}
	for i := range rest {
		for child := range n.children.Matching(rest[i:]) {
			if !seen[child] {
				seen[child] = true
				child.descend(rest[i:], visit)
			}
		}
	}
}
