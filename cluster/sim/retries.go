package sim

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production decision to retry or drop a request, if Params.waits is set. Each node has endpoint clients that write
// one request after another. The model follows the views, but changes no data.

const (
	abandonedRequestRan = "abandoned request ran"
	requestDropped      = "request dropped without need"
	requestStuck        = "request waits in a healthy cluster"
)

// retryTimeout is the silence of an owner after which a client has timed out and sent its request again, unless the node timeout
// is shorter.
const retryTimeout = 2 * time.Second

// clientHabit is how an endpoint client treats its connection.
type clientHabit uint8

const (
	staysQuiet        clientHabit = iota
	staysBusy                     // it keeps its connection throttled
	halfCloses                    // right after each request
	leaves                        // after retryTimeout
	leavesWithBacklog             // likewise, and only reading ahead reveals it
	clientHabits
)

// retrier is an endpoint client.
type retrier struct {
	entry *proc
	slot  slot.Slot
	habit clientHabit

	server   *server // of the entry node when the request began; nil between requests
	waiter   liveness.Waiter
	failed   bool      // an attempt has failed
	silent   *proc     // the owner that has not answered since silentAt
	silentAt core.Mono // on the entry node's clock
	timedOut bool
	readsOn  bool // the entry node reads ahead

	answeredAt, droppedAt core.Mono
}

func (w *World) startRetriers() {
	members := w.members()
	for i, entry := range members {
		for habit := range clientHabits {
			at := (i*int(clientHabits) + int(habit)) * 1021 % slot.Count
			w.retriers = append(w.retriers, &retrier{entry: entry, slot: slot.Slot(at), habit: habit})
		}
	}
}

func (r *retrier) step(w *World) {
	rules, _, acts := judges(r.entry, r.entry)
	if !acts {
		return
	}
	now := time.Duration(r.entry.local())
	if r.server != r.entry.srv {
		*r = retrier{entry: r.entry, slot: r.slot, habit: r.habit, server: r.entry.srv, answeredAt: r.answeredAt, droppedAt: r.droppedAt}
		r.waiter.Begin(now, liveness.Pipelined)
	}
	owner, outage := r.judge(w, rules, now)
	action := liveness.Send
	if r.failed {
		action = r.waiter.Next(r.input(now, outage))
	}
	switch action {
	case liveness.Defer:
	case liveness.ReadAhead:
		r.readsOn = true
	case liveness.Drop:
		if r.habit == staysQuiet || r.habit == staysBusy {
			w.violated(requestDropped, "%s has dropped the request of a client that is present", r.entry)
		}
		r.server, r.droppedAt = nil, w.now
		w.counts.droppedRequests++
	case liveness.Send:
		r.attempt(w, owner, now)
	}
}

// judge returns the owner in the entry node's view, or nil, and the outage that the request waits for.
func (r *retrier) judge(w *World, rules liveness.Rules, now time.Duration) (*proc, liveness.Outage) {
	v := r.entry.view
	i, assigned := v.OwnerOf(r.slot)
	if !assigned {
		return nil, r.waiter.Judge(now, &liveness.Survey{}, nil)
	}
	node, owner := &v.Nodes[i], w.ids[v.Nodes[i].ID]
	if r.reaches(w, owner) {
		r.silent = nil
	} else if r.silent != owner {
		r.silent, r.silentAt = owner, r.entry.local()
	}
	member := liveness.Member{Node: node}
	if r.silent != nil {
		member.Silence = time.Duration(r.entry.local() - r.silentAt)
	}
	crashed := member.Silence >= min(retryTimeout, rules.NodeTimeout) && !node.Leaving && !node.Handshake
	r.timedOut = r.timedOut || r.failed && crashed
	survey := rules.Survey(v.State, []liveness.Member{member})
	return owner, r.waiter.Judge(now, &survey, []*topology.Node{node})
}

func (r *retrier) reaches(w *World, owner *proc) bool {
	return owner == r.entry || owner != nil && owner.running() && w.net.reach(r.entry, owner)
}

func (r *retrier) hasLeft() bool {
	return r.timedOut && (r.habit == leaves || r.habit == leavesWithBacklog)
}

func (r *retrier) input(now time.Duration, outage liveness.Outage) liveness.Input {
	throttled := (r.habit == staysBusy || r.habit == leavesWithBacklog) && !r.readsOn
	ended := r.habit == halfCloses || r.hasLeft() && !throttled
	return liveness.Input{Now: now, Ended: ended, Throttled: throttled, Outage: outage}
}

func (r *retrier) attempt(w *World, owner *proc, now time.Duration) {
	if !r.reaches(w, owner) || !owner.serves() {
		r.failed = true
		r.waiter.Failed(now, liveness.Refused)
		return
	}
	if r.hasLeft() {
		w.violated(abandonedRequestRan, "through %s on %s", r.entry, owner)
	}
	r.server, r.answeredAt = nil, w.now
}

// checkRetriers requires that the members of a converged cluster have answered each client since that time, and dropped no request.
func (w *World) checkRetriers(members []*proc, since core.Mono) {
	for _, r := range w.retriers {
		if !slices.Contains(members, r.entry) {
			continue
		}
		if r.droppedAt > since {
			w.violated(requestDropped, "through %s for slot %d\n%s", r.entry, r.slot, w.dump())
		} else if r.answeredAt <= since {
			w.violated(requestStuck, "through %s for slot %d\n%s", r.entry, r.slot, w.dump())
		}
	}
}
