//go:build integration

package availability

import (
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// offerFaults adds the operations in which nodes are slow, partly connected or started from old volumes.
func (o *operator) offerFaults(offer func(kind, target string, apply func())) {
	for _, s := range o.shards {
		offer("restart with a slow load", s.tag, func() { o.restartSlowly(s.primary) })
		for i, n := range []*proc.Node{s.primary, s.replica} {
			if n == nil {
				continue
			}
			target := s.tag + []string{" primary", " replica"}[i]
			if o.restoreDisks == nil { // one node at a time, because strace slows all of its system calls
				offer("slow disk", target, func() { o.restoreDisks = proc.SlowDisks(o.nodeTimeout/10, n) })
			}
			offer("roll back", target, func() { o.rollBack(n) })
			offer("clone", target, func() { o.runClone(n) })
			for _, timeout := range []time.Duration{o.nodeTimeout * 3 / 4, o.nodeTimeout * 2} {
				offer("set timeout", target+" "+timeout.String(), func() { setTimeout(n, timeout) })
			}
		}
		if s.replica == nil {
			continue
		}
		outside := slices.DeleteFunc(o.Running(), func(n *proc.Node) bool { return n == s.replica })
		offer("partition", s.tag+" primary from all but its replica", func() { o.partition(s.primary, outside...) })
		offer("partition", s.tag+" primary from its replica", func() { o.partition(s.primary, s.replica) })
		offer("partition", s.tag+" replica from all", func() { o.partition(s.replica, outside...) })
		for _, other := range o.shards {
			if other != s && other.down == nil {
				offer("exchange replicas", s.tag+", "+other.tag, func() { o.exchangeReplicas(s, other) })
			}
			if other != s {
				offer("partition", s.tag+" primary from "+other.tag+" primary", func() { o.partition(s.primary, other.primary) })
			}
		}
	}
}

// restartSlowly kills a node and restarts it with a load that takes two node timeouts.
func (o *operator) restartSlowly(n *proc.Node) {
	n.AwaitAOF()
	n.MustRetry("BGREWRITEAOF") // the delay is per key in the base file, but per command after it
	n.AwaitAOF()
	keys, err := strconv.Atoi(n.MustRetry("DBSIZE"))
	o.check(err)
	o.Kill(n)
	launchSlowly(n, 2*o.nodeTimeout/time.Duration(max(keys, 1)))
	n.AwaitInfo("loading", "0")
	finishLoading(n)
}

// rollBack restarts a node from a snapshot that lacks acknowledged writes.
func (o *operator) rollBack(n *proc.Node) {
	snapshot := o.snapshot(n)
	o.write()
	o.Kill(n)
	o.restore(n, snapshot)
	n.Start()
}

// runClone runs a clone that lacks acknowledged writes beside its original for longer than a lease.
func (o *operator) runClone(n *proc.Node) {
	snapshot := o.snapshot(n)
	o.write()
	clone := o.startClone(snapshot)
	o.outliveLeases()
	o.Kill(clone)
}

func setTimeout(n *proc.Node, timeout time.Duration) {
	ms := strconv.FormatInt(timeout.Milliseconds(), 10)
	n.MustRetry("CONFIG", "SET", "cluster-node-timeout", ms)
	n.Directives = []string{"--cluster-node-timeout", ms}
}

// partition cuts n off from the others, until every shard has accepted a write after the leases have expired.
func (o *operator) partition(n *proc.Node, others ...*proc.Node) {
	defer o.cut(n, others...)()
	o.outliveLeases()
	for _, s := range o.shards {
		o.primaryOf(s.tag)
	}
}

// exchangeReplicas moves the replica of a to b, and that of b, if it has one, to a.
func (o *operator) exchangeReplicas(a, b *shard) {
	a.replica, b.replica = b.replica, a.replica
	for _, s := range []*shard{a, b} {
		if s.replica != nil {
			s.replica.MustRetry("CLUSTER", "REPLICATE", s.primary.ID)
		}
	}
}
