//go:build integration

package stress

import (
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// startOperator starts one client for each task, so that the tasks overlap.
func (o *round) startOperator() {
	addrs := o.addrs()
	pause := time.Duration(len(addrs)) * 100 * time.Millisecond
	for _, addr := range addrs {
		if o.mix.has(chores) {
			o.repeat(addr, pause, func(s *session) { s.chore(s.draw(chores)) })
			o.repeat(addr, 2*pause, func(s *session) {
				s.chore(s.calls(table()[pick(s.random, "BGSAVE", "BGREWRITEAOF", "CLIENT|PAUSE", "CONFIG|SET")]))
			})
		}
		if o.mix.has(chores) && o.caches {
			o.repeat(addr, pause, func(s *session) {
				s.chore([][]string{{"CONFIG", "SET", "maxmemory-cache-databases", pick(s.random, "", "0", "1", "1", "0 1")}})
				s.chore(s.calls(table()[pick(s.random, "MOVE", "SWAPDB")]))
			})
		}
		if o.mix.has(resets) {
			o.repeat(addr, 4*pause, func(s *session) { s.chore(s.draw(resets)) })
		}
	}
	if o.mix.has(failovers) {
		o.repeat(addrs[0], 500*time.Millisecond, o.failOver)
	}
	if o.mix.has(moves) && o.shards > 0 {
		o.repeat(addrs[0], 200*time.Millisecond, o.moveSlot)
	}
}

func (s *session) chore(calls [][]string) {
	s.send(s.wrap(calls))
	s.nextRequest()
}

// roles returns the nodes of a shard, with a primary first if it has one.
func (s *session) roles(pair [2]*proc.Node) (primary, replica *proc.Node) {
	if s.moveTo(pair[0]).isPrimary() {
		return pair[0], pair[1]
	}
	return pair[1], pair[0]
}

func (o *round) failOver(s *session) {
	o.sleep(200 * time.Millisecond) // lets the stream fill
	primary, replica := s.roles(pick(s.random, o.pairs...))
	switch {
	case o.shards > 0:
		s.moveTo(replica).chore(s.calls(table()["CLUSTER|FAILOVER"]))
	case o.sentinel:
		s.moveTo(o.sentinels[0]).do("SENTINEL FAILOVER main")
	case s.oneIn(2):
		s.moveTo(primary).chore(s.calls(table()["FAILOVER"]))
	default:
		const follow = "REPLICAOF %s|MULTI; SLAVEOF %[1]s; CONFIG REWRITE; CLIENT KILL TYPE normal; EXEC"
		s.moveTo(replica).do(fmt.Sprintf(follow, "NO ONE"))
		s.moveTo(primary).do(fmt.Sprintf(follow, fmt.Sprint(replica.Host, " ", replica.Port)))
	}
}

// moveSlot moves a slot with keys, atomically or key by key, or changes a key group.
func (o *round) moveSlot(s *session) {
	order := s.random.Perm(len(o.pairs))
	target, _ := s.roles(o.pairs[order[0]])
	source, _ := s.roles(o.pairs[order[len(order)-1]])
	owned := s.moveTo(source).ownedTags()
	if len(owned) < 2 { // each shard keeps some work
		return
	}
	s.tag, s.scattered = pick(s.random, owned...), false
	if s.oneIn(3) {
		s.moveKeys(source, target)
		return
	}
	call := s.pipeline("CLUSTER MIGRATESLOTS SLOTSRANGE <slot> <slot> NODE " + target.ID + "|CLUSTER MIGRATION IMPORT <slot> <slot>" +
		"|KEYGROUP ADD jobs job:|KEYGROUP DEL jobs")
	for _, n := range []*proc.Node{source, target, pick(s.random, o.nodes...)} { // a node with the wrong role refuses
		s.moveTo(n).chore(slices.Clone(call))
	}
}

// moveKeys migrates a slot as redis-cli does. Like that tool, it leaves the slot open if a step fails.
func (s *session) moveKeys(source, target *proc.Node) {
	if s.moveTo(target).do("CLUSTER SETSLOT <slot> IMPORTING "+source.ID) != "OK" ||
		s.moveTo(source).do("CLUSTER SETSLOT <slot> MIGRATING "+target.ID) != "OK" {
		return
	}
	migrate := proc.Words("MIGRATE", target.Host, target.Port, "", 0, 5000, "REPLACE", "KEYS")
	for {
		keys := s.last(s.pipeline("CLUSTER GETKEYSINSLOT <slot> 200"))
		if keys.Err() == nil && len(keys.Elems) == 0 {
			break
		}
		if keys.Err() != nil || proc.Text(s.last([][]string{slices.Concat(migrate, keys.Texts())})) != "OK" {
			return
		}
	}
	if assign := "CLUSTER SETSLOT <slot> NODE " + target.ID; s.moveTo(target).do(assign) == "OK" {
		s.moveTo(source).do(assign)
	}
}
