package importer

import (
	"cmp"
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// A write to a time series also changes the destinations of its compaction rules, on the source and on the target. So the keys that
// rules connect, a family, are stale together, and are copied at one offset. A family that has several slots on the target stops the
// import, or with SkipModuleKeys is left out for as long as it has.

// inexactBucket describes a destination that seriesrules.Rebuild reports.
const inexactBucket = "the open bucket of its compaction rule does not follow from the samples that the source series has"

// checkRules refuses the rules that the target cannot hold, before anything is copied. It omits the scan of a source if no
// result could make the plan fail.
func (im *importer) checkRules(ctx context.Context) error {
	groups, err := im.target.KeyGroups(ctx)
	if err != nil {
		return err
	}
	var graph seriesrules.Graph
	for _, source := range im.sources {
		mayRefuse := !im.Source.SkipModuleKeys && (!source.clustered || groups != nil)
		if !mayRefuse && im.NoVerify {
			continue
		}
		err := source.surveyRules(ctx, &graph, !mayRefuse)
		source.primary.Disconnect()
		if err != nil && !session.Rejected(err) {
			return session.Errorf("Nothing was changed.", "the source cannot be imported: %s: %v", source.primary.Addr, err)
		}
	}
	refusal := seriesrules.Check(graph.All(), groups)
	if refusal != nil && !im.Source.SkipModuleKeys {
		return session.Errorf("Nothing was changed. "+refusal.Advice+" "+seriesrules.SkipAdvice, "the source cannot be imported: %s", refusal.Reason)
	}
	return nil
}

// admitRules fails if the target cannot hold some of the given rules of f.rules, unless the import may skip their series.
func (f *follower) admitRules(rules []seriesrules.Rule) error {
	if !slices.ContainsFunc(rules, func(r seriesrules.Rule) bool { return r.SplitBy(f.target.groups) }) {
		return nil
	}
	if !f.source.opts.SkipModuleKeys {
		refusal := seriesrules.Check(f.rules.All(), f.target.groups)
		return session.Errorf(refusal.Advice+" "+seriesrules.SkipAdvice, "%s", refusal.Reason)
	}
	for _, r := range rules {
		if source, _ := r.Keys(); r.SplitBy(f.target.groups) {
			f.markStale(f.rules.Family(source)) // recopy deletes them
		}
	}
	if !f.warnedOfRules {
		f.warnedOfRules = true
		f.eventf("warning: %s", seriesrules.DescribeSkipped(len(f.rules.SplitKeys(f.target.groups))))
	}
	return nil
}

func (f *follower) markStale(keys []replay.Key) {
	for _, key := range keys {
		f.exceptions.MarkStale(key)
	}
}

func (f *follower) isLinked(key replay.Key) bool  { return len(f.rules.Of(key)) > 0 }
func (f *follower) isLeftOut(key replay.Key) bool { return f.rules.Splits(key, f.target.groups) }

// skipsFamily reports whether the command that ends at offset misses a key of a family on the target.
func (f *follower) skipsFamily(key replay.Key, offset int64) bool {
	return f.isLeftOut(key) || slices.ContainsFunc(f.rules.Family(key), func(k replay.Key) bool { return f.exceptions.Skips(k, offset) })
}

// followRules applies a command's effect on the rules. Unless the target repeats it on all the families, they are copied again.
func (f *follower) followRules(ctx context.Context, c replay.Command) error {
	change := f.rules.ChangeOf(f.db, c.Argv)
	if len(change.Removed) > 0 { // a pending reply may still make a family stale
		if err := f.flush(ctx); err != nil {
			return err
		}
	}
	var keys []replay.Key
	for _, r := range slices.Concat(change.Removed, change.Added) {
		source, destination := r.Keys()
		keys = append(keys, source, destination)
	}
	if slices.ContainsFunc(keys, func(key replay.Key) bool { return f.skipsFamily(key, c.End) }) {
		for _, key := range keys {
			f.markStale(f.rules.Family(key))
		}
	}
	f.rules.Apply(change)
	return f.admitRules(change.Added)
}

// staleKeys returns the stale keys without rules, and the families of the others. Both are ordered by database.
func (f *follower) staleKeys() (plain []replay.Key, families [][]replay.Key) {
	listed := map[replay.Key]bool{}
	for _, key := range f.exceptions.Stale() {
		if !f.isLinked(key) {
			plain = append(plain, key)
		} else if !listed[key] {
			family := f.rules.Family(key)
			for _, member := range family {
				listed[member] = true
			}
			f.markStale(family)
			families = append(families, family)
		}
	}
	return plain, families
}

// recopyFamilies copies series with their rules, or deletes them if they are left out.
func (f *follower) recopyFamilies(ctx context.Context, families [][]replay.Key) error {
	families = slices.DeleteFunc(families, func(family []replay.Key) bool {
		if !f.isLeftOut(family[0]) {
			return false
		}
		for _, key := range family {
			f.store(key, nil)
			f.exceptions.Copied(key, f.pos.Offset)
		}
		return true
	})
	for len(families) > 0 {
		var named []seriesrules.Rule
		n, err := f.source.fetchLinked(ctx, families, func(keys []linkedKey, offset int64) {
			rebuildRules(keys)
			for _, k := range keys {
				f.storeCopy(k.key, k.rec, offset)
				named = append(named, k.links.Named(k.key.DB, k.key.Name)...)
			}
		})
		learned, refusal := f.learnRules(named)
		if err := cmp.Or(refusal, err, f.target.flush(ctx)); err != nil || learned { // the remaining families may have changed
			return err
		}
		families = families[n:]
	}
	return f.target.flush(ctx)
}

func rebuildRules(keys []linkedKey) {
	family := map[string]*seriesrules.Copy{}
	for _, k := range keys {
		if s := seriesrules.SeriesOf(k.rec); s != nil {
			family[k.key.Name] = &seriesrules.Copy{Series: s, Links: k.links}
		}
	}
	inexact := seriesrules.Rebuild(family)
	for _, k := range keys {
		if slices.Contains(inexact, k.key.Name) {
			k.rec.Altered = inexactBucket
		}
	}
}

// learnRules makes the families stale that have gained a rule. The stream does not show those of the source's ts-compaction-policy.
func (f *follower) learnRules(rules []seriesrules.Rule) (learned bool, _ error) {
	var added []seriesrules.Rule
	for _, r := range rules {
		if f.source.owns(r.Source) && f.source.owns(r.Destination) && f.rules.Add(r) {
			source, _ := r.Keys()
			f.markStale(f.rules.Family(source))
			added = append(added, r)
		}
	}
	return len(added) > 0, f.admitRules(added)
}

// expectLinked is expect for series with rules. It returns how many of keys it has read.
func (f *follower) expectLinked(ctx context.Context, keys []replay.Key, repaired bool) (int, error) {
	return f.source.fetchLinked(ctx, slices.Collect(slices.Chunk(keys, 1)), func(read []linkedKey, offset int64) {
		k := &read[0]
		f.verification.expected = append(f.verification.expected,
			expectation{key: k.key, digest: replay.DigestOf(k.rec), offset: offset, repaired: repaired, vectorSet: isVectorSet(k.rec), links: &k.links})
	})
}
