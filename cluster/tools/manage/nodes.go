// Package manage plans what an operator does to a whole cluster: create, check, reshard,
// rebalance. What was found out about nodes goes in, verdicts and steps come out;
// package members performs them. It is pure: it must not know connections, clocks or dice of
// its own.
package manage

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// ParseNodes reads what CLUSTER NODES answers.
func ParseNodes(text string) (nodes []nodelist.Node, err error) { return nodelist.Parse(text) }

// Signature is what two nodes that agree about the slots both have: every primary's id with
// its slots. Redis' tools compare the same text.
func Signature(nodes []nodelist.Node) string {
	var lines []string
	for i := range nodes {
		if n := &nodes[i]; !n.Slots.Empty() {
			lines = append(lines, n.ID+":"+strings.ReplaceAll(n.Slots.String(), " ", ","))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "|")
}
