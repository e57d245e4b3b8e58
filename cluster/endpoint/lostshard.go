package endpoint

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// This file applies liveness.Rules.Lost. A request for a lost shard gets one attempt, so a shard that has returned serves at once.

const errShardLost resp.Error = "CLUSTERDOWN The shard of the key has had no serving node for longer than cluster-endpoint-retry-timeout"

// currentRules is loop.rules for any goroutine.
func (e *Endpoint) currentRules() liveness.Rules {
	set := e.deps.Settings()
	return liveness.Rules{NowMs: e.deps.Mono().Milliseconds(), NodeTimeout: set.NodeTimeout, RetryFor: set.RetryFor}
}

// noteVacancies must get every view, in order.
func (e *Endpoint) noteVacancies(v *topology.View) {
	var old liveness.Vacancies
	if stored := e.vacancies.Load(); stored != nil {
		old = *stored
	}
	if next := e.currentRules().Vacancies(old, v); len(next) > 0 {
		e.vacancies.Store(&next)
	} else {
		e.vacancies.Store(nil)
	}
}

func (e *Endpoint) isLost(shard bus.ShardID) bool {
	vacancies := e.vacancies.Load()
	return vacancies != nil && e.currentRules().Lost(*vacancies, shard)
}

// ShardLost reports whether requests no longer wait for the shard of a slot. Any goroutine.
func (e *Endpoint) ShardLost(s slot.Slot) bool {
	var shard bus.ShardID
	v := e.deps.View()
	if i, owned := v.OwnerOf(s); owned {
		shard = v.Nodes[i].Shard
	}
	return e.isLost(shard)
}

// ShardLost is Endpoint.ShardLost.
func (c *Client) ShardLost(s slot.Slot) bool { return c.loop.e.ShardLost(s) }

// failsAtOnce reports whether a request for s ends after an attempt that has failed for reason, and counts it if so.
func (e *Endpoint) failsAtOnce(s slot.Slot, reason resp.Error) bool {
	lost := reason.Code() == "CLUSTERDOWN" && e.ShardLost(s)
	if lost {
		e.Stats.TimedOut.Inc()
	}
	return lost
}

// skipsDial reports whether a link to p fails without a dial, which would take seconds if the node's machine is gone.
func (p *peer) skipsDial() bool {
	return p.loop.e.isLost(p.node.Shard) && p.loop.rules().Unreachable(p.node)
}
