package transfer

import (
	"context"
	"maps"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

// This file writes the receipts of slot moves. slots.Arrivals decides what they hold.

// earlierReceiptsTimeout bounds the delay of an atomic job by the question for its source's receipts.
const earlierReceiptsTimeout = 2 * time.Second

// Receipts returns the receipts that hold now. Only a leading primary has any.
func (e *Engine) Receipts() topology.Receipts {
	groups := e.Store.Groups().Digest()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.arrivals == nil || !e.table.Newest().Leading {
		return topology.Receipts{}
	}
	return e.arrivals.Valid(e.Ledger.Receipts(), groups)
}

func (e *Engine) runReceipts() {
	units := e.disp.NewUnits()
	for sleep.For(e.lifetime, cleanSlice) { // slots that move one by one share a record
		select {
		case <-e.lifetime.Done():
		case <-e.receiptsDue:
			e.updateReceipts(units)
		}
	}
}

// updateReceipts asks each former owner once. Without an answer, its slots get no receipt.
func (e *Engine) updateReceipts(units *dispatch.Units) {
	e.mu.Lock()
	term, v := e.term, e.table.Newest()
	if e.arrivals == nil || !v.Leading {
		e.mu.Unlock()
		return
	}
	asked, sources := e.arrivals.Pending(), e.arrivals.Sources()
	e.mu.Unlock()
	if len(sources) == 0 && maps.Equal(e.Receipts().From, e.Ledger.Receipts().From) {
		return
	}
	answers := e.askSources(term, v, asked, sources)
	revoked := false
	_ = write(term, units, 0, new(oneSlot(0)), func(c *command.Ctx) error { // it fails only if the term has ended
		stored, groups := e.Ledger.Receipts(), e.Store.Groups().Digest()
		e.mu.Lock()
		revoked = !maps.Equal(e.arrivals.Valid(stored, groups).From, stored.From)
		next := e.arrivals.Commit(stored, groups, answers)
		e.mu.Unlock()
		if !maps.Equal(next.From, stored.From) || !maps.Equal(next.Histories, stored.Histories) {
			e.Ledger.WriteReceipts(&c.Effects, next)
		}
		return nil
	})
	// An old snapshot would vouch for a slot that has left and come back. After an atomic job, storeWhenIdle saves.
	if revoked && !e.Files.Logged() && !e.Busy() {
		e.Files.ScheduleSave()
	}
}

func (e *Engine) askSources(ctx context.Context, v *topology.View, asked map[bus.ShardID]slot.Set, sources []bus.ShardID) *slots.Answers {
	answers := &slots.Answers{Asked: asked, Lineages: map[bus.ShardID]topology.Lineage{}}
	for shard, arrived := range asked {
		answers.Drained.Union(new(e.drainedOn(ctx, v, shard, arrived)))
	}
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	for _, shard := range sources {
		answers.Lineages[shard] = e.lineageOf(ctx, v, shard)
	}
	return answers
}

// prepareReceipt reads the receipts of a job's source, which drops them at the handoff. Call completed if the job succeeds.
func (e *Engine) prepareReceipt(j *job) (completed func()) {
	v := e.cluster.View()
	i, member := v.Find(j.peer)
	if !member {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(j.ctx, earlierReceiptsTimeout)
	defer cancel()
	var earlier map[bus.ShardID]slot.Set
	if replies, err := e.askNode(ctx, &v.Nodes[i], []string{"CLUSTER", "LOCALSTATE", "RECEIPTS"}); err == nil {
		earlier = topology.ParseReceipts(wordsOf(replies[0])).From
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	arrivals := e.arrivals
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if arrivals != nil { // it has no effect if its term has ended
			arrivals.Import(&j.slots, v.Nodes[i].Shard, earlier)
			wake(e.receiptsDue)
		}
	}
}

func wordsOf(array resp.Value) (words []string) {
	for _, word := range array.Elems {
		words = append(words, word.Text())
	}
	return words
}

// drainedOn returns those of slots in which the primary of shard has no key.
func (e *Engine) drainedOn(ctx context.Context, v *topology.View, shard bus.ShardID, slots slot.Set) slot.Set {
	primary := onlinePrimary(v, shard)
	if primary == nil {
		return slot.Set{}
	}
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	held, err := e.slotsWithKeysOn(ctx, primary, &slots, "0") // always a count, which a loading node refuses
	if err != nil {
		return slot.Set{}
	}
	slots.Subtract(&held)
	return slots
}
