//go:build integration

package stress

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

// compareCopies waits until each shard has a replica with the data of its primary. Keys may still expire or move meanwhile.
func (r *run) compareCopies() {
	s := r.newSession("")
	defer s.close()
	for _, pair := range r.pairs {
		r.await(func() error {
			primary, replica := s.roles(pair)
			leads, info := s.moveTo(primary).isPrimary(), s.moveTo(replica).do("INFO replication")
			if leads && proc.Field(info, "master_link_status") == "up" {
				return s.compare(primary, replica)
			}
			if byHand := r.shards == 0 && !r.sentinel; byHand && leads == (proc.Field(info, "role") == "master") { // failOver was interrupted
				s.moveTo(primary).do("REPLICAOF NO ONE")
				s.moveTo(replica).do(fmt.Sprint("REPLICAOF ", primary.Host, " ", primary.Port))
			}
			return &nodeError{replica.Addr(), "does not replicate " + primary.Addr()}
		})
	}
}

func (s *session) compare(primary, replica *proc.Node) error {
	// As in Redis, PFCOUNT caches its result in the value, also on a replica. Both nodes must fill that cache before their digest.
	calls := append(onEachKey(command.HyperLogLog, "PFCOUNT"), []string{"DEBUG", "DIGEST"})
	if want, got := s.moveTo(primary).last(calls), s.moveTo(replica).last(calls); want.Err() != nil || want.Text() != got.Text() {
		return &divergence{primary, replica}
	}
	// The digest covers neither expiry times nor consumer groups.
	calls = slices.Concat(onEachKey(command.String, "PEXPIRETIME"), onEachKey(command.Hash, "HPEXPIRETIME", "FIELDS", "2", "m1", "m2"),
		onEachKey(command.Stream, "XPENDING", "g"))
	want, got := s.moveTo(primary).send(calls), s.moveTo(replica).send(calls)
	for i := range min(len(want), len(got)) {
		if a, b := proc.Text(want[i]), proc.Text(got[i]); a != b && want[i].Err() == nil && got[i].Err() == nil {
			return &nodeError{replica.Addr(), fmt.Sprintf("answers %v with %s, and its primary with %s", calls[i], b, a)}
		}
	}
	return nil
}

// onEachKey returns a call for each key that the generator uses for a type.
func onEachKey(keyType command.Group, name string, args ...string) (calls [][]string) {
	for db := range 2 {
		calls = append(calls, proc.Words("SELECT", db))
		for i := range 2 * tags {
			calls = append(calls, []string{"ASKING"}, proc.Words(name, fmt.Sprintf("%s{%d}%d", keyType, i/2, i%2), args))
		}
	}
	return calls
}

// divergence is a replica whose digest differs from its primary's.
type divergence struct{ primary, replica *proc.Node }

// Error asks the nodes which keys differ, so they must still be running.
func (d *divergence) Error() string {
	want, got := digests(d.primary), digests(d.replica)
	differing := maps.Clone(want)
	maps.Copy(differing, got)
	maps.DeleteFunc(differing, func(key, _ string) bool { return want[key] == got[key] })
	keys := slices.Sorted(maps.Keys(differing))
	return fmt.Sprintf("%s differs from its primary %s in %d keys, such as %q; they have %d and %d keys at the offsets %s and %s",
		d.replica.Addr(), d.primary.Addr(), len(keys), keys[:min(10, len(keys))], len(got), len(want),
		d.replica.Info("slave_repl_offset"), d.primary.Info("master_repl_offset"))
}

func digests(n *proc.Node) map[string]string {
	byKey := map[string]string{}
	for db := range 2 {
		selected := proc.Words("SELECT", db)
		replies := n.Send(selected, []string{"KEYS", "*"})
		if keys := replies[1].Texts(); replies[0].Err() == nil {
			for i, digest := range n.Send(selected, proc.Words("DEBUG", "DIGEST-VALUE", keys))[1].Texts() {
				byKey[fmt.Sprint(db, ":", keys[i])] = digest
			}
		}
	}
	return byKey
}
