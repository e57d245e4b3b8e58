package node

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/store/stat"
)

// strict is the state of cluster-consistency strict, in which clients see nothing that a failover could undo. core
// chooses the in-sync set, and the commit tracker holds replies until its members have acknowledged. It is nil in async mode.
type strict struct {
	inDoubt atomic.Int64 // held replies that were replaced with an error
}

func (n *Node) newStrict() *repl.Strict {
	v := n.cfg.Now()
	if !v.ClusterEnabled || v.ClusterConsistency != ConsistencyStrict {
		return nil
	}
	n.strict = new(strict)
	return &repl.Strict{
		Discard:  n.discard,
		Replaced: n.files.DropProof,
		Durable:  func() bool { return n.commits.Fsync() },
	}
}

func (n *Node) strictAgent() *agent.Strict {
	if n.strict == nil {
		return nil
	}
	return &agent.Strict{
		Leads:        n.commits.Holding,
		ReplicaReads: func() bool { return n.cfg.Now().ClusterStrictReplicaReads == ReplicaReadsStale },
	}
}

// infoStrict is what INFO cluster tells besides.
func (n *Node) infoStrict(s *stat.Section) {
	s.Text("cluster_consistency", "", n.cfg.Now().ClusterConsistency.String)
	if n.strict == nil {
		return
	}
	s.Int("strict_replicas", "replicas that must acknowledge a write before the reply", stat.Gauge, func() int64 {
		_, members := n.commits.Lag()
		return int64(members)
	})
	s.Int("strict_lag_bytes", "bytes that the slowest in-sync replica has not acknowledged", stat.Gauge, func() int64 {
		bytes, _ := n.commits.Lag()
		return bytes
	})
	s.Int("strict_replies_in_doubt", "replies withheld because this node was demoted or had too few in-sync copies", stat.Count, n.strict.inDoubt.Load)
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
