package channel

import (
	"bytes"
	"slices"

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
	patterns []*members
	children prefixmap.Map[patternNode]
}

// insert adds e below the root n.
func (n *patternNode) insert(e *members) {
	for i, literal := range glob.Literals(e.name, maxLiterals) {
		if i > 0 {
			literal = literal[:min(len(literal), literalBytes)]
		}
		child := n.children.Ensure(literal)
		child.parent, child.literal = n, literal
		if n = child; len(n.patterns) < nodePatterns {
			break
		}
	}
	e.node, e.at, n.patterns = n, len(n.patterns), append(n.patterns, e)
}

// remove takes e out of its node n and prunes empty nodes.
func (n *patternNode) remove(e *members) {
	last := len(n.patterns) - 1
	moved := n.patterns[last]
	n.patterns[e.at], moved.at = moved, e.at
	n.patterns = slices.Delete(n.patterns, last, last+1)
	for ; n.parent != nil && len(n.patterns)+n.children.Len() == 0; n = n.parent {
		n.parent.children.Delete(n.literal)
	}
}

// candidates calls visit once for each pattern below the root n that may match channel.
func (n *patternNode) candidates(channel []byte, visit func(*members)) {
	for child := range n.children.Matching(channel) {
		child.descend(channel, visit)
	}
}

// descend visits n's patterns and follows the first occurrence of each child's literal. text begins with n's literal.
func (n *patternNode) descend(text []byte, visit func(*members)) {
	for _, e := range n.patterns {
		visit(e)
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
