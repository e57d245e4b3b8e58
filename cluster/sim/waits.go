package sim

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file runs the production rules for endpoint links, if Params.waits is set. Each node keeps a blocked command on each other
// node. The transport never reports silence, as behind a TCP proxy, so only the views can end a link.

const (
	waitOrphaned = "wait of a lost entry node"
	waitUnstable = "link ended in a healthy cluster"
)

// wait is a link with a blocked command.
type wait struct {
	entry, owner *proc
	servers      [2]*server // of both when the link was opened; zero while it is closed
	opened       core.Mono  // on the owner's clock
	downSince    core.Mono  // on the entry node's clock: when it last saw the owner online
	endedAt      core.Mono
	failedSince  core.Mono // since when the running owner has seen a stopped entry node as failed; 0 if it does not
}

func (w *World) startWaits() {
	for _, entry := range w.members() {
		for _, owner := range w.members() {
			if entry != owner {
				w.waits = append(w.waits, &wait{entry: entry, owner: owner})
			}
		}
	}
	w.startRetriers()
	w.runWaits()
}

func (w *World) runWaits() {
	for _, k := range w.waits {
		k.step(w)
	}
	for _, r := range w.retriers {
		r.step(w)
	}
	w.at(w.p.T/10, w.runWaits)
}

// judges returns the rules of p and its view of other, or false if p cannot act now.
func judges(p, other *proc) (liveness.Rules, liveness.Peer, bool) {
	if !p.running() || p.view == nil {
		return liveness.Rules{}, liveness.Peer{}, false
	}
	var peer liveness.Peer
	if i, member := p.view.Find(other.id); member {
		peer.Node = &p.view.Nodes[i]
	}
	timeout := time.Duration(p.w.p.T)
	return liveness.Rules{NowMs: int64(p.local() / core.Millisecond), NodeTimeout: timeout, RetryFor: 4 * timeout}, peer, true
}

func (k *wait) step(w *World) {
	entryRules, owner, entryActs := judges(k.entry, k.owner)
	ownerRules, entry, ownerActs := judges(k.owner, k.entry)
	if k.servers != [2]*server{k.entry.srv, k.owner.srv} && w.net.reach(k.entry, k.owner) && owner.Node != nil {
		k.servers, k.opened, k.downSince, k.failedSince = [2]*server{k.entry.srv, k.owner.srv}, k.owner.local(), k.entry.local(), 0
	}
	if !k.owner.up || k.servers[1] != k.owner.srv {
		return
	}
	ended := false
	if entryActs && w.net.reach(k.entry, k.owner) { // otherwise the owner does not learn that the link was closed
		if owner.Node != nil && owner.Node.Health == topology.Online {
			k.downSince = k.entry.local()
		}
		owner.DownFor = time.Duration(k.entry.local() - k.downSince)
		ended = entryRules.AtEntry(liveness.Link{}, owner) != liveness.Keep
	}
	if ownerActs && !w.p.ablateWaits {
		ended = ended || ownerRules.AtOwner(liveness.Link{Age: time.Duration(k.owner.local() - k.opened)}, entry) != liveness.Keep
	}
	switch lost := ownerActs && !k.entry.running() && entry.Node != nil && entry.Node.Health == topology.Failed; {
	case ended:
		k.servers, k.endedAt = [2]*server{}, w.now
		w.counts.endedWaits++
	case !lost:
		k.failedSince = 0
	case k.failedSince == 0:
		k.failedSince = w.now
	case w.now-k.failedSince > 2*w.p.T:
		w.violated(waitOrphaned, "%s has seen %s as failed for %d ms", k.owner, k.entry, (w.now-k.failedSince)/ms)
	}
}

// checkWaits requires that no link between members ends once the cluster has converged.
func (w *World) checkWaits() {
	w.run(5 * w.p.T) // a node that was stalled at the end of the faults may be marked as failed only now
	settled := w.now
	w.run(3 * w.p.T)
	members := w.joined()
	w.checkRetriers(members, settled)
	for _, k := range w.waits {
		if k.endedAt > settled && slices.Contains(members, k.entry) && slices.Contains(members, k.owner) {
			w.violated(waitUnstable, "from %s to %s\n%s", k.entry, k.owner, w.dump())
		}
	}
}
