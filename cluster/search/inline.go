package search

import (
	"encoding/json"
	"time"

	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file answers small label queries on the client's event loop, because leaving the loop costs more than they do. An attempt
// never waits for a lock, and gives up before it has used a client's turn. Its memory is small, and free by its end.

const (
	maxInlineRequestBytes = 16 << 10
	// maxInlineRoundMs bounds the sum of the attempts: once a round of the loop has lasted this long, by a clock that counts whole
	// milliseconds, its other queries leave the loop.
	maxInlineRoundMs = 2
)

// inlineAttempt tries a command while the dispatcher may hold stripes for it. If it reports false, the command runs on a goroutine,
// which also finds any error again.
type inlineAttempt func(c *call, held *store.Txn) (answered bool)

// runInline reports whether it has answered the command. The reply needs no awaitCommit: if replies wait for commits, the dispatcher
// holds all stripes for a command that reads them, and delays it.
func (c *call) runInline(host *command.Ctx, attempt inlineAttempt, size int) bool {
	c.args = c.argv[1:]
	if attempt == nil || size > maxInlineRequestBytes || time.Now().UnixMilli()-host.Txn.Now() >= maxInlineRoundMs {
		return false
	}
	mark := c.out.Len()
	if !attempt(c, host.Txn) {
		c.out.Truncate(mark)
		c.denial.Store(nil) // its arguments are in the read buffer
		return false
	}
	if c.s.deps.Partial() { // see finish
		c.out.Truncate(mark)
		host.Fail(resp.ErrBusyScript)
	}
	return true
}

// querySeriesInline answers a client's query if this node has all the keys.
func (c *call) querySeriesInline(held *store.Txn) bool {
	q := question{DB: c.in.DB, Fold: true}
	cluster := c.s.cluster
	if cluster != nil {
		own := c.s.coverageOf(cluster.View())
		if !own.whole || cluster.ScansWait() {
			return false
		}
		q.Slots, q.Groups = own.list, new(c.s.deps.Store.Groups().Digest())
	}
	query, refusal := timeseries.ParseQuery(c.seriesArgv())
	return refusal == "" && c.collectInline(&q, query, held, func(result []byte) bool {
		committed := cluster == nil || cluster.Committed() // in a cluster, the dispatcher does not know that the command reads data
		return committed && query.Write(c.out, [][]byte{result}, func(int64) error { return nil }) == nil
	})
}

// shardInline answers an entry node's label query for slots that are all this node's.
func (c *call) shardInline(held *store.Txn) bool {
	q := question{args: c.args[1:]}
	if c.s.cluster == nil || !namesSeriesQuery(q.args) || c.readQuestion(&q) != nil || q.Op != opSeries || q.Side != owner {
		return false
	}
	return c.answerSeriesInline(&q, held, func(result []byte) bool {
		header, err := json.Marshal(part{Slots: q.Slots})
		writePart(c.out, header, result)
		return err == nil
	})
}

// answerSeriesInline is collectInline for a question from another node.
func (c *call) answerSeriesInline(q *question, held *store.Txn, use func(result []byte) bool) bool {
	query, refusal := timeseries.ParseQuery(q.args)
	if refusal != "" || q.DB < 0 || q.DB >= c.s.deps.Store.Databases() {
		return false
	}
	defer held.SelectDB(held.DB())
	held.SelectDB(q.DB) // the link has selected none
	return c.collectInline(q, query, held, use)
}

// collectInline passes the records of a small query to use. In a cluster it reports false unless this node has kept all of q.Slots.
func (c *call) collectInline(q *question, query *timeseries.Query, held *store.Txn, use func(result []byte) bool) bool {
	scope := timeseries.Scope{Store: c.s.deps.Store, Txn: held, DB: q.DB, Now: held.Now(), Fold: q.Fold, Admit: c.admitSeries(q, query, nil)}
	if c.s.cluster == nil {
		return query.RunInline(scope, use)
	}
	return c.s.withSlotsInline(q, func(slots *slot.Set) bool {
		scope.Slots = slots
		return query.RunInline(scope, use)
	})
}

// withSlotsInline reports whether read has succeeded, and this node has served all of q.Slots throughout.
func (s *Service) withSlotsInline(q *question, read func(*slot.Set) bool) bool {
	q.cannotWait = true
	claim := s.claim(q)
	answered := claim.whole && s.refuseSlots(claim.slots) == "" && read(claim.slots)
	return s.release(claim, q) && answered
}
