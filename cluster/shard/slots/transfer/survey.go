package transfer

import (
	"errors"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// reportTimeout bounds a survey's wait for the cluster machine. The next survey asks again.
	reportTimeout = 100 * time.Millisecond
	// claimTimeout bounds the wait for the voters to assign the loaded slots. The machine marks those of other shards at once.
	claimTimeout = 10 * time.Second
	// claimAttempts bounds the claims at startup. The voters refuse a claim if a slot map that this node had not seen gives some
	// of the slots to other shards. The next attempt marks those as importing.
	claimAttempts = 5
)

// ClaimLoaded tells the cluster machine which slots have keys at startup, and then enables the surveys. It returns when the machine
// has answered or the agent is closed.
func (e *Engine) ClaimLoaded() {
	defer e.loadReported.Store(true)
	_, moving := e.Groups.Move() // first, because the sweep may be running
	held := e.withKeys(&allSlots)
	if moving { // the sweep deletes the surplus copies, and the first survey then reports any other keys
		held.Subtract(new(foreignSlots(e.cluster.View())))
	}
	if held.Empty() {
		return
	}
	var reply core.AdminReply
	for range claimAttempts {
		reply, _ = e.cluster.DoWait(core.Admin{Kind: core.AdminLoaded, Slots: slices.Collect(held.All)}, claimTimeout)
		if reply.Err == "" {
			return
		}
	}
	e.Listen(Event{Kind: ClaimFailed, Err: errors.New(reply.Err)})
}

func (e *Engine) surveyInputLocked() slots.Input {
	in := e.inputLocked()
	in.Primary = in.Primary && e.Shard.Leading() // before a flush, the keys belong to the previous role
	return in
}

// cleanerIdle reports whether the cleaner would find nothing to do.
func (e *Engine) cleanerIdle() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.Idle(e.surveyInputLocked())
}

// survey looks for keys in the slots of other shards, and reports them to the cluster machine.
func (e *Engine) survey() {
	if !e.loadReported.Load() || e.Groups.Changing() {
		return
	}
	e.mu.Lock()
	survey, due := e.table.Survey(e.surveyInputLocked())
	e.mu.Unlock()
	if !due {
		return
	}
	foreign, lost := e.withKeys(&survey.Foreign), e.withKeys(&survey.Lost)
	if e.report(core.AdminLoaded, &foreign) && e.report(core.AdminStray, &lost) {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.table.Confirm(&lost)
	}
}

// report returns whether the cluster machine has acted on the report. The published view then has its marks.
func (e *Engine) report(kind core.AdminKind, held *slot.Set) bool {
	if held.Empty() {
		return true
	}
	reply, answered := e.cluster.DoWait(core.Admin{Kind: kind, Slots: slices.Collect(held.All)}, reportTimeout)
	return answered && reply.Err == ""
}

// withKeys returns the candidates that have keys and are not in atomic migration. It locks one stripe at a time.
func (e *Engine) withKeys(candidates *slot.Set) (held slot.Set) {
	if candidates.Empty() {
		return held
	}
	var t store.Txn
	stripes := e.Store.Stripes()
	for stripe := range stripes {
		t.BeginStripe(e.Store, nowMs(), stripe)
		transit := e.InTransit() // an import may have begun since the candidates were chosen
		for i := stripe; i < slot.Count; i += stripes {
			if s := slot.Slot(i); candidates.Has(s) && !transit.Has(s) && t.TotalInSlot(s) > 0 {
				held.Add(s)
			}
		}
		t.End()
	}
	return held
}
