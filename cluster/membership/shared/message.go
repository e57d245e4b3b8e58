package shared

import (
	"cmp"

	"github.com/sextantdb/sextant/bus"
)

// Ballot orders proposals.
type Ballot struct {
	Round uint64 `json:"round"`
	Node  string `json:"node"`
}

func (b Ballot) less(o Ballot) bool {
	return cmp.Or(cmp.Compare(b.Round, o.Round), cmp.Compare(b.Node, o.Node)) < 0
}

// Register is the durable state of a node. Invariant: Accepted <= Promised.
type Register struct {
	Cluster  bus.ClusterID `json:"cluster"`
	Promised Ballot        `json:"promised"`
	Accepted Ballot        `json:"accepted"`
	// State contains every change that was acknowledged under a ballot up to Accepted.
	State State `json:"state"`
}

// Op is the type of a request.
type Op string

// The requests.
const (
	// Query exchanges accepted ballots.
	Query Op = "query"
	// Fetch asks for the receiver's state, if that is newer than the sender's.
	Fetch Op = "fetch"
	// Prepare asks the receiver to accept no ballot below Ballot.
	Prepare Op = "prepare"
	// Accept proposes State under Ballot.
	Accept Op = "accept"
)

// Message is a request or its reply. Each reports the sender's register.
type Message struct {
	Op    Op   `json:"op"`
	Reply bool `json:"reply,omitempty"`
	// Ballot is that of a Prepare or Accept, and OK grants it.
	Ballot Ballot `json:"ballot,omitzero"`
	OK     bool   `json:"ok,omitempty"`
	// Nonce is echoed, so that a node ignores the replies to its previous process.
	Nonce    uint64 `json:"nonce"`
	Promised Ballot `json:"promised,omitzero"`
	Accepted Ballot `json:"accepted,omitzero"`
	// Synced says that the sender has caught up since it started or joined.
	Synced bool `json:"synced,omitempty"`
	// State belongs to Ballot in an Accept, and otherwise to Accepted.
	State *State `json:"state,omitempty"`
	// Base, unless it is zero, says that State is a delta to the state of that ballot.
	Base Ballot `json:"base,omitzero"`
	// Problem is why the sender could not save or apply its state.
	Problem string `json:"problem,omitempty"`
}

// Envelope addresses a message, possibly to the sender itself.
type Envelope struct {
	To bus.NodeID
	Message
}
