package topology

import "github.com/sextantdb/sextant/bus"

// ElectionWait says why a node of a shard without a primary does not take over. The zero value means that it is not waiting.
type ElectionWait struct {
	// Node is the node that it waits for.
	Node bus.NodeID
	// Text is one line for operators. It names that node, the reason, the ways out and what each would lose.
	Text string
}
