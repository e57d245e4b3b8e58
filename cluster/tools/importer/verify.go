package importer

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

const (
	// clockSkewMillis is how far the source's clock may be ahead of the target's before an expiry counts as a difference.
	clockSkewMillis = 1000
	// namedRepairs is how many repaired keys of a shard are reported by name.
	namedRepairs = 10
	// maxCopyOnlyKeys bounds follower.differed and follower.copyOnly.
	maxCopyOnlyKeys = 100_000
)

// verification is one pass over the source's keys, and then over the target's to find extra ones. It needs no pause: it reads a key
// from the source together with the replication offset, and from the target when the stream reaches that offset.
type verification struct {
	tables   []keyTable   // still to scan
	cursor   string       // in tables[0]
	keys     []replay.Key // scanned, and still to read from the source
	repaired []replay.Key // found different, and to be compared once more
	expected []expectation

	recheck   *recheck          // set if this is one of its passes, which may have a list of keys instead of a scan
	only      *replay.KeyFilter // the keys that a scan of a recheck compares; otherwise nil
	smallOnly bool
}

type expectation struct {
	key      replay.Key
	digest   replay.Digest
	offset   int64
	repaired bool
	// vectorSet describes the key at offset. When the target's reply arrives, later commands may have renamed or deleted it.
	vectorSet bool
	links     *seriesrules.Links // nil unless the key had compaction rules
}

// startScan starts a verification of all keys, or with r, of those in the overflow of f.changes.
func (f *follower) startScan(ctx context.Context, r *recheck) error {
	counters, err := f.readCounters(ctx)
	if err != nil {
		return err
	}
	source, err := keyTables(ctx, f.source.primary)
	if err != nil {
		return err
	}
	target, err := keyTables(ctx, f.target.Remotes()...)
	if err != nil {
		return targetError(err)
	}
	f.verification = &verification{tables: append(source, target...), cursor: "0", recheck: r}
	if r == nil {
		f.changes = replay.Changes{}
	} else {
		f.verification.only, f.changes.Overflow = f.changes.Overflow, nil
	}
	if r == nil || f.verification.only.HoldsAll() {
		f.unreplicated.Reset(counters)
	}
	return nil
}

// abandonVerification ends the running verification. Its keys remain due.
func (f *follower) abandonVerification() {
	if v := f.verification; v.recheck == nil {
		f.verifyRequested.Store(true)
	} else if v.only != nil {
		v.only.Merge(f.changes.Overflow)
		f.changes.Overflow = v.only
	}
	f.verification = nil
}

// verify advances the verification by one batch of keys. REQUIRES: nothing is queued for the target.
func (f *follower) verify(ctx context.Context) (err error) {
	if f.verifyRequested.Load() {
		if err := f.startScan(ctx, nil); err != nil {
			return err
		}
		f.status.Verified = 0
		f.publish(phaseVerifying) // first, so that the shard never looks ready in between
		f.verifyRequested.Store(false)
	}
	switch v := f.verification; {
	case v == nil || len(v.expected) > 0:
	case len(v.repaired) > 0:
		if err = f.recopy(ctx); err == nil {
			v.repaired, err = f.expect(ctx, v.repaired, true)
		}
	case len(v.keys) > 0 && v.smallOnly:
		v.keys, err = f.expectSmall(ctx, v.keys)
	case len(v.keys) > 0:
		v.keys, err = f.expect(ctx, v.keys, false)
	case len(v.tables) > 0:
		err = f.scanNext(ctx, v)
	default:
		f.verification = nil
	}
	if err != nil {
		return err
	}
	f.queueComparisons()
	return f.flush(ctx)
}

func (f *follower) scanNext(ctx context.Context, v *verification) error {
	r := v.tables[0]
	cursor, keys, err := scan(ctx, r.Remote, r.db, v.cursor, &f.source.slots)
	v.cursor = cursor
	if cursor == "0" {
		v.tables = v.tables[1:]
	}
	if v.only != nil {
		keys = slices.DeleteFunc(keys, v.only.Lacks)
	}
	if r.Remote == f.source.primary {
		v.keys = keys
		return err
	}
	if err != nil {
		return targetError(fmt.Errorf("%s: %w", r.Addr, err))
	}
	var commands [][]string
	for _, key := range keys {
		commands = append(commands, []string{"EXISTS", key.Name})
	}
	replies, err := f.source.ask(ctx, r.db, commands)
	for i, exists := range replies {
		if exists.Int == 0 {
			v.keys = append(v.keys, keys[i])
		}
	}
	return err
}

// expect reads some of keys from the source and returns the rest.
func (f *follower) expect(ctx context.Context, keys []replay.Key, repaired bool) ([]replay.Key, error) {
	var plain, linked []replay.Key
	batch := firstBatch(keys)
	for _, key := range batch {
		switch {
		case f.isLeftOut(key):
			f.changes.Remove(key)
		case f.isLinked(key):
			linked = append(linked, key)
		default:
			plain = append(plain, key)
		}
	}
	var plainRead, linkedRead int
	var err error
	if len(plain) > 0 {
		plainRead, err = f.expectPlain(ctx, plain, repaired)
	}
	if len(linked) > 0 && err == nil {
		linkedRead, err = f.expectLinked(ctx, linked, repaired)
	}
	unread := append(plain[plainRead:], linked[linkedRead:]...)
	keys = keys[len(batch)-len(unread):]
	copy(keys, unread)
	return keys, err
}

// expectPlain returns how many of keys it has read.
func (f *follower) expectPlain(ctx context.Context, keys []replay.Key, repaired bool) (int, error) {
	v := f.verification
	return f.source.fetch(ctx, keys, func(key replay.Key, rec *rdb.Record, offset int64) {
		if rec != nil && rec.Altered != f.altered[key] { // the digest cannot show this, and a copy records it
			f.exceptions.MarkStale(key)
		}
		v.expected = append(v.expected, expectation{key, replay.DigestOf(rec), offset, repaired, isVectorSet(rec), nil})
	})
}

// queueComparisons queues a read from the target for each expectation that the stream has reached.
func (f *follower) queueComparisons() {
	for v := f.verification; v != nil && len(v.expected) > 0 && v.expected[0].offset <= f.pos.Offset; v.expected = v.expected[1:] {
		want := v.expected[0]
		f.changes.Remove(want.key)
		reads := linkedReads(want.key.Name)
		if want.links == nil {
			reads = reads[:valueReads]
		}
		f.replayer.After(want.key, func() {
			f.target.queue(want.key, func(replies []resp.Value, now int64) error { return f.compare(want, replies, now) }, reads...)
		})
	}
}

// sameLinks compares the rules of a key, given the target's replies to the last linkedReads.
func (f *follower) sameLinks(want expectation, replies []resp.Value) bool {
	if want.links == nil {
		return true
	}
	got := seriesrules.ParseLinks(replies[0], replies[1])
	// A repair has rebuilt the open bucket from LATEST, and has reported it if that failed.
	rebuilt := want.repaired || f.altered[want.key] != ""
	return got.SameRules(want.links) && (rebuilt || !want.links.Contradicts(&got))
}

func (f *follower) compare(want expectation, replies []resp.Value, now int64) error {
	if err := session.FirstError(replies[:valueReads]); err != nil {
		return err
	}
	rec, err := decodeKey(want.key.Name, replies[0], replies[1])
	switch got := replay.DigestOf(rec); {
	case err != nil:
		return err
	case got == want.digest && f.sameLinks(want, replies[valueReads:]):
		switch {
		case rec == nil || f.altered[want.key] != "":
		case f.verification.recheck != nil:
			f.status.Rechecked++
		default:
			f.status.Verified++
		}
	case f.skipsFamily(want.key, want.offset+1): // a newer copy replaces it
	case want.digest.ExpiresBy(now) || got.ExpiresBy(now+clockSkewMillis):
		f.exceptions.MarkStale(want.key)
	case want.vectorSet: // the source may have replaced an element
		f.exceptions.MarkStale(want.key)
	default:
		return f.repair(want)
	}
	return nil
}

// repair schedules a copy and another comparison of a key that differs. The cause may be that its commands have another effect on
// the target, so their replay ends at the second difference. In a recheck it ends at the first, because no later pass is certain.
func (f *follower) repair(want expectation) error {
	key, v := want.key, f.verification
	switch distrust := want.repaired || f.differed[key] || v.recheck != nil; {
	case distrust && !f.copyOnly[key] && len(f.copyOnly) < maxCopyOnlyKeys:
		f.copyOnly[key] = true
	case want.repaired:
		return session.Errorf("Check that no other client writes to the target.", "it still differs from the source after it was copied again")
	case len(f.differed) < maxCopyOnlyKeys:
		f.differed[key] = true
	}
	f.exceptions.MarkStale(key)
	v.repaired = append(v.repaired, key)
	if !want.repaired {
		f.status.Repaired++
		if f.status.Repaired <= namedRepairs {
			f.eventf("key %.100q differs on the target; copying it again", key.Name)
		}
	}
	return nil
}
