//go:build integration

package availability

import (
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"

	"github.com/sextantdb/sextant/integration/proc"
)

// shard is a primary and at most one replica. Operations name nodes by role, because Sextant and
// Redis may choose different primaries after a restart.
type shard struct {
	tag              string
	primary, replica *proc.Node // running; replica may be nil
	down             *proc.Node // stopped and not forgotten; nil if there is a replica
}

// operator applies operations to one cluster. Which operations are possible depends only on the
// earlier ones, so a seed gives the same sequence on every server.
type operator struct {
	*cluster
	shards []*shard
	spare  []string // tags whose slots can move to a new shard

	// A slow disk stays slow until the end of the next operation.
	restoreDisks func() // nil if the disks are fast
}

// operation is one step. It ends with a running node in every shard.
type operation struct {
	kind, target string
	apply        func()
}

// form builds three shards with replicas. Any but the first can be removed by moving one slot.
func (o *operator) form() {
	for i, primary := range o.formSkewed() {
		o.shards = append(o.shards, &shard{tag: o.tags[i], primary: primary, replica: o.addReplica(primary)})
	}
	o.spare = []string{"d", "e"}
	o.tags = append(o.tags, o.spare...)
}

// choose picks a kind of operation that is possible now, and then its target.
func (o *operator) choose(rng *rand.Rand) operation {
	byKind := map[string][]operation{}
	offer := func(kind, target string, apply func()) {
		byKind[kind] = append(byKind[kind], operation{kind, target, apply})
	}
	for i, s := range o.shards {
		offer("crash and restart", s.tag, func() { o.Kill(s.primary); o.Start(s.primary) })
		if i > 0 && len(o.shards) > 3 {
			offer("scale in", s.tag, func() { o.scaleIn(i) })
		}
		if s.down != nil {
			offer("restart", s.tag, func() { s.replica, s.down = s.down.Start(), nil })
			offer("forget", s.tag, func() { o.forgetDown(s) })
		}
		if s.replica == nil {
			offer("replace", s.tag, func() { s.replica = o.addReplica(s.primary); o.forgetDown(s) })
			continue
		}
		offer("failover", s.tag, func() { o.Failover(s.primary, s.replica) })
		offer("remove replica", s.tag, func() { o.remove(s.replica); s.replica = nil })
		for kind, sig := range map[string]syscall.Signal{"stop": syscall.SIGTERM, "kill": syscall.SIGKILL} {
			offer(kind, s.tag+" primary", func() { o.Signal(sig, s.losePrimary()) })
			offer(kind, s.tag+" replica", func() { o.Signal(sig, s.loseReplica()) })
		}
		for _, other := range o.shards {
			if other != s && other.replica != nil {
				offer("kill two", s.tag+" primary, "+other.tag+" replica", func() { o.Kill(s.losePrimary(), other.loseReplica()) })
			}
		}
	}
	o.offerFaults(offer)
	if len(o.spare) > 0 {
		offer("scale out", o.spare[0], o.scaleOut)
	}
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		offer("restart all", sig.String(), func() {
			nodes := o.Running()
			o.Signal(sig, nodes...)
			o.Start(nodes...)
		})
	}
	kinds := slices.Sorted(maps.Keys(byKind))
	for _, frequent := range []string{"failover", "stop", "kill", "restart", "replace", "forget"} {
		if byKind[frequent] != nil {
			kinds = append(kinds, frequent)
		}
	}
	ops := byKind[kinds[rng.IntN(len(kinds))]]
	return ops[rng.IntN(len(ops))]
}

func (s *shard) loseReplica() *proc.Node {
	s.down, s.replica = s.replica, nil
	return s.down
}

func (s *shard) losePrimary() *proc.Node {
	s.primary, s.replica = s.replica, s.primary
	return s.loseReplica()
}

func (o *operator) forgetDown(s *shard) {
	if s.down != nil {
		o.Forget(s.down)
		s.down = nil
	}
}

// remove does what redis-cli --cluster del-node does, and switches the node off.
func (o *operator) remove(n *proc.Node) {
	o.Forget(n)
	n.MustRetry("CLUSTER", "RESET", "SOFT")
	o.Kill(n)
}

func (o *operator) scaleOut() {
	s := &shard{tag: o.spare[0], primary: o.Join(o.newNode().Start(), o.shards[0].primary)}
	s.replica = o.addReplica(s.primary)
	o.moveSlot(s.tag, o.shards[0].primary, s.primary)
	o.shards, o.spare = append(o.shards, s), o.spare[1:]
}

func (o *operator) scaleIn(i int) {
	s := o.shards[i]
	o.moveSlot(s.tag, s.primary, o.shards[0].primary)
	o.forgetDown(s)
	if s.replica != nil {
		o.remove(s.replica)
	}
	o.remove(s.primary)
	o.shards, o.spare = slices.Delete(o.shards, i, i+1), append(o.spare, s.tag)
}

// converge waits until every shard accepts writes and replicates them, and records the roles.
func (o *operator) converge() {
	for _, s := range o.shards {
		o.Await("shard "+s.tag+" replicates", func() bool {
			if o.primaryOf(s.tag) == s.replica {
				s.primary, s.replica = s.replica, s.primary
			}
			return s.replica == nil || s.replica.Replicates(s.primary)
		})
		if s.replica != nil {
			o.AwaitReplicating(s.replica, s.primary)
			s.replica.AwaitAOF()
		}
	}
}
