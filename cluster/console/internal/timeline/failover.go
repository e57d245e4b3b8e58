package timeline

import (
	"fmt"
	"maps"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

const maxSteps = 16

// Step is one stage of a failover.
type Step struct {
	At     int64  `json:"at"`
	Title  string `json:"title"`
	Detail string `json:"detail,omitempty"`
}

// shard holds the evidence for a shard's next failover.
type shard struct {
	primary    bus.NodeID
	epoch      uint64
	handoverAt int64 // when this node last took part in a handover
	steps      []Step
}

// stepTitles take the name of the event's node.
var stepTitles = map[core.EventKind]string{
	core.EvNodeSuspect:     "This node suspected %s",
	core.EvNodeFailed:      "%s was marked as failed",
	core.EvLeaseLost:       "The lease of %s ended",
	core.EvHandover:        "Handover with %s",
	core.EvElectionStarted: "%s started an election",
	core.EvElectionLost:    "%s was not elected",
	core.EvElectionWon:     "%s won the election",
	core.EvVoteGranted:     "This node voted for %s",
	core.EvVoteRefused:     "This node refused to vote for %s",
}

func (l *Log) noteStep(at int64, v *topology.View, e core.Event) {
	n, title := member(v, e.Node), stepTitles[e.Kind]
	if n == nil || title == "" {
		return
	}
	s := l.shards[n.Shard]
	if s == nil {
		return
	}
	aboutPrimary := e.Kind == core.EvNodeSuspect || e.Kind == core.EvNodeFailed || e.Kind == core.EvLeaseLost
	switch {
	case e.Kind == core.EvHandover && e.Epoch >= s.epoch:
		s.handoverAt = at
	case e.Kind == core.EvHandover || aboutPrimary != (e.Node == s.primary):
		return // a replica's failure, or the end of the previous failover
	}
	s.steps = appendBounded(s.steps, Step{at, fmt.Sprintf(title, name(v, e.Node)), e.Text}, maxSteps)
}

// trackPrimaries records a failover when another node serves a shard's slots. The shard may have had
// no primary in the views in between.
func (l *Log) trackPrimaries(at int64, v *topology.View, nodeTimeout time.Duration) {
	if l.shards == nil {
		l.shards = map[bus.ShardID]*shard{}
	}
	present := map[bus.ShardID]bool{}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		present[n.Shard] = true
		s := l.shards[n.Shard]
		if n.SlotCount == 0 || s != nil && s.primary == n.ID {
			continue
		}
		if s != nil {
			l.failovers = appendBounded(l.failovers, explain(at, v, s, n, nodeTimeout), maxEntries)
		}
		l.shards[n.Shard] = &shard{primary: n.ID, epoch: n.Epoch}
	}
	maps.DeleteFunc(l.shards, func(id bus.ShardID, _ *shard) bool { return !present[id] })
}

func explain(at int64, v *topology.View, s *shard, heir *topology.Node, nodeTimeout time.Duration) Entry {
	from, to := name(v, s.primary), name(v, heir.ID)
	e := Entry{At: at, Kind: "failover", Level: "warn", Title: "Failover: " + to + " replaced " + from}
	since := at - nodeTimeout.Milliseconds()
	switch old := member(v, s.primary); {
	case old == nil:
		e.Detail = "The old primary was removed from the cluster."
	case old.Health == topology.Online && at-s.handoverAt < nodeTimeout.Milliseconds()/4:
		e.Level, e.Detail = "info", "A planned handover, started by CLUSTER FAILOVER or by a shutdown of the primary."
	case old.Myself:
		e.Detail = "This node was the primary. It was replaced without a handover: it was unreachable or restarting, or the failover was forced."
	case old.PongMs == 0:
		e.Detail = "This node has not heard from the old primary since it started."
	// An election can finish just before this node's own timeout expires.
	case old.Health != topology.Online || at-old.PongMs > nodeTimeout.Milliseconds()*3/4:
		since = old.PongMs
		e.Detail = fmt.Sprintf("The primary stopped responding. Its replica took over %.1f s after the last contact (node timeout: %g s).",
			float64(at-since)/1000, nodeTimeout.Seconds())
		e.Steps = []Step{{At: since, Title: "Last message from " + from}}
	default:
		e.Level, e.Detail = "info", "The primary had not timed out. This is expected of a manual failover, a shutdown or a quick restart."
	}
	if v.Rec.Forced && v.Rec.Primary.ID == heir.ID {
		e.Level = "bad"
		e.Detail += " The promotion was forced, and recent writes may be lost."
	}
	for _, step := range s.steps {
		if step.At >= since {
			e.Steps = append(e.Steps, step)
		}
	}
	e.Steps = append(e.Steps, Step{at, to + " became the primary", fmt.Sprintf("epoch %d, %d slots", heir.Epoch, heir.SlotCount)})
	return e
}
