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

// patternNode is a node of a tree that indexes patterns by their literal parts, so that a message is matched only against
// patterns that can fit. The root's children are keyed by prefix; deeper nodes by a literal that occurs later in the channel.
type patternNode struct {
	parent   *patternNode
	literal  string
	first    *members                     // head of the list of its patterns
	patterns int                          // length of that list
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
		child = &patternNode{parent: n, literal: literal}
		n.children.Add(child)
	}
	return child
}

// insert adds e below the root n.
func (n *patternNode) insert(e *members) {
	for i, literal := range glob.Literals(e.name, maxLiterals) {
		if i > 0 {
			literal = literal[:min(len(literal), literalBytes)]
		}
		if n = n.child(literal); n.patterns < nodePatterns {
			break
		}
	}
	if n.first != nil {
		n.first.prev = e
	}
	e.node, e.next, n.first = n, n.first, e
	n.patterns++
}

// remove takes e out of its node n and prunes empty nodes.
func (n *patternNode) remove(e *members) {
	if e.next != nil {
		e.next.prev = e.prev
	}
	if e.prev != nil {
		e.prev.next = e.next
	} else {
		n.first = e.next
	}
	for n.patterns--; n.parent != nil && n.patterns == 0 && n.children == nil; n = n.parent {
		if n.parent.children.Delete(n); n.parent.children.Len() == 0 {
			n.parent.children = nil
		}
	}
}

// candidates calls visit once for each pattern below the root n that may match channel.
func (n *patternNode) candidates(channel []byte, visit func(*members)) {
	if n.children == nil {
		return
	}
	for child := range n.children.Matching(channel) {
		child.descend(channel, visit)
	}
}

// descend visits n's patterns and follows the first occurrence of each child's literal. text begins with n's literal.
func (n *patternNode) descend(text []byte, visit func(*members)) {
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
