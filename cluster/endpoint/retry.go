package endpoint

import (
	"errors"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	errUnknownNode resp.Error = "CLUSTERDOWN The node is not a member of the cluster"
	errLinkLost    resp.Error = "CLUSTERDOWN The connection to the owner of the key was lost"
)

// errStopping ends the retries of a request that did not run, and closes its connection.
var errStopping = errors.New("the entry node is stopping")

// result is the outcome of sending a request once.
type result struct {
	reply  Reply      // nil if there is none
	rest   [][]byte   // the further pieces of a long reply, only for a request of the pipeline
	owned  bool       // reply is not part of the read buffer
	reason resp.Error // why there is no reply
	lost   bool       // the request may have run

	link   *link
	asking bool
	parked bool   // the request was blocked on the owner
	resume []byte // replaces the request in a retry
}

func (r result) size() int {
	n := len(r.reply)
	for _, piece := range r.rest {
		n += len(piece)
	}
	return n
}

func (r result) err() error {
	switch {
	case r.reply != nil:
		return nil
	case r.lost:
		return ErrOutcomeUnknown
	}
	return &NotRunError{r.reason}
}

// mayRetry reports whether the reason why a request has no reply can pass without an operator.
func (e *Endpoint) mayRetry(reason resp.Error) bool {
	switch reason.Code() {
	case "ERR", "CROSSSLOT":
		return false
	case "NOREPLICAS":
		return e.deps.Settings().Strict // a failover or a restart leaves a strict shard short of replicas for a moment
	}
	return true
}

// finalError turns the last reason into an error that does not ask a standalone client to go elsewhere.
func finalError(reason resp.Error) resp.Error {
	if refusal.Routing.Has(reason.Code()) {
		return "CLUSTERDOWN No node was able to serve the key within cluster-endpoint-retry-timeout"
	}
	return reason
}

// redirect is where the next attempt of a request goes. The zero value is the owner in the current view.
type redirect struct {
	node    bus.NodeID
	asking  bool
	mayWait bool
	held    bool // a transaction holds its slot
}

// after returns the destination that follows a declined attempt.
func (to redirect) after(reason resp.Error) redirect {
	switch code := reason.Code(); {
	case reason == forwarding.LinkMustWait || reason == forwarding.LinkHeld:
		to.mayWait, to.held = true, reason == forwarding.LinkHeld
		return to
	case code == "MOVED" || code == "ASK":
		id, _ := bus.ParseNodeID(string(reason[strings.LastIndexByte(string(reason), ' ')+1:]))
		return redirect{node: id, asking: code == "ASK"}
	}
	return redirect{}
}

// immediate reports whether the owner has said where or how to retry.
func (to redirect) immediate() bool { return to != redirect{} }

const (
	immediateRetries = 3 // redirections that are followed without a delay; more indicate views that disagree
	firstRetryDelay  = time.Millisecond
	maxRetryDelay    = 50 * time.Millisecond
)

// retryState paces the attempts of a request.
type retryState struct {
	since    time.Time // of the first failed attempt
	attempts int
}

// next returns the delay before another attempt, or false when limit has passed.
func (s *retryState) next(now time.Time, limit time.Duration, immediate bool) (time.Duration, bool) {
	if s.attempts == 0 {
		s.since = now
	}
	s.attempts++
	if immediate && s.attempts <= immediateRetries {
		return 0, true
	}
	return min(firstRetryDelay<<min(s.attempts-1, 16), maxRetryDelay), now.Sub(s.since) < limit
}

// ownerOf returns the primary of a slot, or the zero id.
func ownerOf(v *topology.View, s slot.Slot) bus.NodeID {
	if v.Owner == nil || v.Owner[s] == topology.NoOwner {
		return bus.NodeID{}
	}
	return v.Nodes[v.Owner[s]].ID
}
