package agent

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
)

// An owner's refusal may come from a handover, or from a slot map that is still on its way. It is final only after these retries.
const (
	consentRetries    = 10
	consentRetryDelay = 50 * time.Millisecond
)

// maxConsentWait bounds a command whose client has set no timeout.
const maxConsentWait = time.Hour

// Owners asks another primary before its slots are reassigned. Both methods block, and do not refuse if they cannot log in.
type Owners interface {
	// Reassign has the owner give s to the node with the id to. The owner refuses while it has keys in s. With
	// mayReceive, this node can take the keys that a move to it has left in other databases than 0.
	Reassign(ctx context.Context, owner *topology.Node, s slot.Slot, to string, mayReceive bool) (done bool, refusal resp.Error)
	// RefuseTakeover returns why ADDSLOTS must not take those of slots that owner has, or "".
	RefuseTakeover(ctx context.Context, owner *topology.Node, slots []slot.Slot) resp.Error
}

// obtainConsent completes a command that the machine has answered with the owners to ask. Any other reply is returned unchanged.
func (a *Agent) obtainConsent(cmd core.Admin, r core.AdminReply, deadline time.Time) core.AdminReply {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	cmd.SlotKeys = 1 // the count is outdated, so this node must not give away a slot that it has received meanwhile
	for retries := 0; r.Owners != nil; retries++ {
		consent, refusal := a.askOwners(ctx, &cmd, r.Owners)
		if refusal != "" {
			mayRetry := cmd.Kind == core.AdminSetSlotNode && retries < consentRetries && time.Until(deadline) > 2*consentRetryDelay
			if !mayRetry || !sleep.For(ctx, consentRetryDelay) {
				return core.AdminReply{Err: string(refusal)}
			}
			consent = core.ConsentNeeded
		}
		cmd.Consent = consent
		var answered bool
		r, answered = a.DoWait(cmd, time.Until(deadline))
		if !answered {
			return core.AdminReply{Err: string(errUndecided)}
		}
	}
	return r
}

func (a *Agent) askOwners(ctx context.Context, cmd *core.Admin, owners []bus.NodeID) (core.Consent, resp.Error) {
	if cmd.Kind == core.AdminAddSlots { // the slots stay aside for only a second, and a transaction must also wait for the voters
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.nestedWait()/2)
		defer cancel()
	}
	v := a.View()
	for _, id := range owners {
		i, member := v.Find(id)
		if !member {
			continue
		}
		if cmd.Kind == core.AdminAddSlots {
			if refusal := a.opt.Owners.RefuseTakeover(ctx, &v.Nodes[i], cmd.Slots); refusal != "" {
				return core.ConsentNeeded, refusal
			}
			continue
		}
		mayReceive := !cmd.Grouped // a transaction holds the stripes that the keys need
		if done, refusal := a.opt.Owners.Reassign(ctx, &v.Nodes[i], cmd.Slot, cmd.Node, mayReceive); done || refusal != "" {
			return core.ConsentGiven, refusal
		}
	}
	return core.ConsentWaived, ""
}

// mayStrandKeys reports whether cmd begins a move to a node that takes a slot without asking, while the slot has keys that redis-cli
// does not see. A move that has begun may finish.
func (a *Agent) mayStrandKeys(t *store.Txn, cmd *core.Admin) bool {
	v := a.View()
	id, _ := bus.ParseNodeID(cmd.Node)
	target, member := v.Find(id)
	if !member || v.Nodes[target].FeatureLevel >= feature.Release012 || v.Opened.Has(cmd.Slot) || !v.MyShardOwns(cmd.Slot) {
		return false
	}
	defer t.SelectDB(t.DB())
	t.SelectDB(0)
	return t.TotalInSlot(cmd.Slot) > t.CountInSlot(cmd.Slot)
}
