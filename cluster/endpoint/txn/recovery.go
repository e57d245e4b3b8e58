package txn

import (
	"slices"
	"time"
)

// This file completes the units whose coordinator is silent. After a timeout, a participant releases a hold that has no
// intent, and asks the home for the outcome of one that has. The home sends Apply for its decisions until all other
// shards have applied them.

// Tick applies the time limits. Call it at least every Timeouts.Retry.
func (p *Participant) Tick() {
	defer p.grant()
	now := p.shard.Now()
	p.dequeue(func(w *waiter) bool { return now >= w.deadline })
	p.saved = slices.DeleteFunc(p.saved, func(s savedResults) bool { return now >= s.expires })
	for _, h := range sorted(p.holds) {
		switch {
		case now < h.deadline:
		case h.intent == nil:
			p.release(h)
		case !h.asking:
			p.inquire(h)
		}
	}
	for _, d := range sorted(p.decisions) {
		if now >= d.deadline && !d.applying {
			p.complete(d)
		}
	}
}

// Busy reports whether a unit is in progress, so that a time limit may need Tick soon.
func (p *Participant) Busy() bool { return len(p.holds)+len(p.queue)+len(p.decisions) > 0 }

// inquire asks the home about an intent. Tick asks again until the intent has ended.
func (p *Participant) inquire(h *hold) {
	h.asking = true
	p.shard.Call(&Request{Kind: Inquire, ID: h.id, Slot: h.intent.Home, Recovery: true}, func(r Response) {
		h.asking = false
		if r.Status == OK || r.Status == Aborted {
			p.Resolve(h.id, r.Status == OK)
		}
	})
}

// answer handles Inquire on the home. It replies OK if it has a decision. Otherwise it releases the unit's hold, so
// that a late Decide fails, and replies Aborted. It commits before either reply, so that a failover cannot change the
// outcome.
//
// The home forgets a decision only after all intents are applied, so Aborted is correct for a shard that still has its
// intent. A coordinator must not inquire, because it would also get Aborted for a unit that has completed.
func (p *Participant) answer(r *Request, reply func(Response)) {
	if p.decisions[r.ID] != nil {
		p.commit(RuleCommitDecision, r.ID, func() { reply(Response{Status: OK}) })
		return
	}
	ok := (p.off == RuleOwnerAborts || p.shard.Serves(r.Slot)) && (p.off == RuleReleaseOnAbort || p.abort(r.ID))
	if ok && p.off != RuleCommitAbort {
		// A replica may hold an uncommitted decision from a former primary, which this node never received. Committing
		// a write puts this node's journal ahead of that replica's, so that an election does not prefer the copy with
		// the decision.
		_, ok = p.shard.Write(&Write{ID: r.ID, Record: &Record{Ended: []ID{r.ID}}, Recovery: true})
	}
	if !ok {
		reply(Response{Status: Retry})
		return
	}
	if p.off != RuleEpoch {
		p.aborts++
	}
	p.commit(RuleCommitAbort, r.ID, func() { reply(Response{Status: Aborted}) })
}

// complete has the other shards apply a decided unit, and then forgets it.
func (p *Participant) complete(d *decision) {
	d.applying = true
	p.commit(RuleCommitDecision, d.ID, func() {
		pending, applied := len(d.Others), true
		for _, s := range d.Others {
			p.shard.Call(&Request{Kind: Apply, ID: d.ID, Slot: s, Recovery: true}, func(r Response) {
				applied = applied && r.Status == OK
				pending--
				if pending > 0 {
					return
				}
				d.applying = false
				if applied {
					p.forget(d.ID)
				}
			})
		}
	})
}

func (p *Participant) forget(ids ...ID) {
	ids = slices.DeleteFunc(ids, func(id ID) bool { return p.decisions[id] == nil })
	if len(ids) == 0 {
		return
	}
	if _, ok := p.shard.Write(&Write{ID: ids[0], Record: &Record{Ended: ids}}); ok {
		for _, id := range ids {
			delete(p.decisions, id)
		}
	}
}

// Resolve runs or discards an intent, and reports whether it did. An operator may call it in place of a lost home.
func (p *Participant) Resolve(id ID, run bool) bool {
	defer p.grant()
	switch h := p.holds[id]; {
	case h == nil || h.intent == nil:
		return false
	case run:
		return p.run(h)
	}
	return p.abort(id)
}

// Prepared is an intent and the time for which this primary has held it.
type Prepared struct {
	*Intent
	Age time.Duration
}

// Prepared returns the intents in the order of their ids.
func (p *Participant) Prepared() (all []Prepared) {
	for _, h := range sorted(p.holds) {
		if h.intent != nil {
			all = append(all, Prepared{h.intent, p.shard.Now() - h.since})
		}
	}
	return all
}
