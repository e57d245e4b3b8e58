package topology

import "github.com/sextantdb/sextant/bus"

// ElectionWait says why a node of a shard without a primary does not take over. The zero value means that it is not waiting.
type ElectionWait struct {
	// Node is the node that it waits for.
	Node bus.NodeID
	// Text is one line for operators. It names that node, the reason, the ways out and what each would lose.
	Text string
	// OutsideSet is true in strict mode if the voters' newest record omits this node from the in-sync set. A primary that fails just after
	// that change has not announced it, so the View can still have an older record.
	OutsideSet bool
}
