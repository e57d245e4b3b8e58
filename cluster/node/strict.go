package node

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/stat"
)

// strict is cluster-consistency strict: clients are told nothing that a failover could undo. core decides who must have what they
// are told, repl knows who has it, dispatch says what a reply tells, and the server keeps it until then. nil in async mode.
type strict struct {
	// holds: replies wait. From the moment this node leads until its clients have been told that it does not any more.
	holds atomic.Bool
	least atomic.Int64 // see dispatch.Commit
	done  atomic.Int64 // what every member of the set has, as Stream.Need counts

	inDoubt atomic.Int64 // replies that were never to leave
}

// reached is up to where replies may leave as far as the set is concerned.
func (s *strict) reached() int64 {
	if s.holds.Load() {
		return s.done.Load()
	}
	return math.MaxInt64
}

func (n *Node) newStrict() *repl.Strict {
	v := n.cfg.Now()
	if !v.ClusterEnabled || v.ClusterConsistency != ConsistencyStrict {
		return nil
	}
	n.strict = new(strict)
	return &repl.Strict{
		Self: func() repl.Member {
			view := n.agent.View()
			return repl.Member{Node: view.Self.String(), Incarnation: view.Incarnation}
		},
		Led: func(barrier func() int64) {
			n.strict.done.Store(math.MinInt64)
			n.strict.holds.Store(true)
			n.strict.least.Store(barrier()) // now nobody can release it unasked
		},
		Committed: func(total int64) {
			n.strict.done.Store(total)
			n.releaseReplies()
		},
		Changed:  func() { n.agent.Poke() },
		Discard:  n.discard,
		Replaced: func() error { return removeMark(n.cfg.Now()) },
		Durable:  n.always.Load,
	}
}

func (n *Node) strictAgent() *agent.Strict {
	if n.strict == nil {
		return nil
	}
	return &agent.Strict{
		InSync: n.require, Leads: n.strict.holds.Load,
		ReplicaReads: func() bool { return n.cfg.Now().ClusterStrictReplicaReads == ReplicaReadsStale },
	}
}

// require takes the cluster machine's word for who must have what clients are told.
func (n *Node) require(s core.InSync) {
	r := repl.Requirement{Token: s.Tok, Sure: s.Sure, AckTimeout: time.Duration(s.AckTimeout)}
	for _, m := range s.Members {
		r.Members = append(r.Members, repl.Member{Node: m.ID.String(), Incarnation: m.Inc})
	}
	n.repl.Require(r)
	n.countCopies()
}

// countCopies refuses writes while min-replicas-to-write or cluster-strict-min-in-sync is not kept.
func (n *Node) countCopies() {
	short := uint64(0)
	if n.strict != nil {
		var excused bool
		if short, excused = n.repl.Shortage(); short != 0 && !excused {
			n.roles.tell() // see endWrites
		}
	}
	n.disp.SetGate(dispatch.GateReplicas, short != 0 || !n.repl.EnoughReplicas())
}

// endWrites sees to it that a lack of copies holds up nobody but writers: those whose writes were let in before are told that nobody
// can say what becomes of them, and then readers are told of what there is.
func (n *Node) endWrites() {
	if n.strict == nil {
		return
	}
	if short, excused := n.repl.Shortage(); short != 0 && !excused {
		n.disp.SetGate(dispatch.GateReplicas, true)
		n.disp.Fence(nowMs())
		n.doubt("too few replicas were in sync")
		n.repl.Excuse(short)
	}
}

// infoStrict is what INFO cluster tells besides.
func (n *Node) infoStrict(s *stat.Section) {
	s.Text("cluster_consistency", "", n.cfg.Now().ClusterConsistency.String)
	if n.strict == nil {
		return
	}
	s.Int("strict_replicas", "replicas that must acknowledge a write before the reply", stat.Gauge, func() int64 {
		_, members := n.repl.Lag()
		return int64(members)
	})
	s.Int("strict_lag_bytes", "bytes that the slowest in-sync replica has not acknowledged", stat.Gauge, func() int64 {
		bytes, _ := n.repl.Lag()
		return bytes
	})
	s.Int("strict_replies_in_doubt", "replies withheld because this node was demoted or had too few in-sync copies", stat.Count, n.strict.inDoubt.Load)
}

// endStrict answers those who wait for what nobody can confirm any more, once this node follows another. They are told so
// rather than MOVED: a client would send its command again, and may have it executed twice.
func (n *Node) endStrict() {
	if n.strict == nil || !n.repl.IsReplica() || !n.strict.holds.Load() {
		return
	}
	n.doubt("this node was demoted")
	n.strict.holds.Store(false)
	n.releaseReplies()
}

func (n *Node) doubt(when string) {
	if replies := n.srv.Doubt(resp.ErrInDoubt, n.quit); replies > 0 {
		n.strict.inDoubt.Add(replies)
		n.log.Warn("{replies} replies were in doubt when {reason}. The clients received an error; their writes may or may not have been committed.",
			zap.Int64("replies", replies), zap.String("reason", when))
	}
}

// discard has the cluster forget that this node has the shard's data, which is about to be given up for a copy.
func (n *Node) discard() error {
	r, ok := n.agent.DoWait(core.Admin{Kind: core.AdminDiscard}, 10*time.Second)
	if !ok {
		return errors.New("the cluster state machine is not responding")
	}
	if r.Err != "" {
		return errors.New(r.Err)
	}
	return nil
}
