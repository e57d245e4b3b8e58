package search

import (
	"cmp"
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
)

// A standalone server journals the changes of its catalog as metadata records, which Redis and earlier releases ignore. A cluster
// keeps the catalog in one entry of the shared state. Both write it into snapshots, as a metadata.Section.

// Snapshot implements metadata.Section.
func (s *Service) Snapshot() []byte {
	if c := s.catalog(); c.Len() > 0 {
		return c.Encode()
	}
	return nil
}

// Apply implements metadata.Section. An unsupported definition does not stop the load of the keys.
func (s *Service) Apply(value []byte) error {
	old := s.catalog()
	if s.cluster != nil {
		old = *s.loaded.Load()
	}
	next, err := old.Replay(value)
	if err != nil {
		s.deps.Skipped(err)
	}
	if s.cluster == nil {
		s.indexer.install(next)
		return nil
	}
	s.loaded.Store(&next)
	for _, x := range next.Indexes() {
		if old.Find(x.Name) == nil && s.catalog().Find(x.Name) == nil {
			s.deps.Skipped(fmt.Errorf("the loaded data has the index %.64q, which a cluster takes only from sextant cluster restore", x.Name))
		}
	}
	return nil
}

// skipReplayed handles a command in the AOF of a standalone Redis server. A cluster takes its definitions from the shared state.
func (s *Service) skipReplayed(name string, args [][]byte) {
	s.deps.Skipped(fmt.Errorf("a cluster does not replay %s %.64q", name, args[:min(1, len(args))]))
	if next, err := s.loaded.Load().Apply(name, args); err == nil {
		s.loaded.Store(&next)
	}
}

// LoadedIndexes counts the indexes in the data that a cluster node has loaded.
func (s *Service) LoadedIndexes() int { return s.loaded.Load().Len() }

// Clear implements metadata.Section. It also follows a flush of this node's database 0.
func (s *Service) Clear() {
	s.loaded.Store(new(catalog.Catalog))
	if s.cluster == nil {
		s.indexer.install(catalog.Catalog{})
	}
}

// Accepted puts the catalog of the shared state into effect.
func (s *Service) Accepted(state shared.State) error {
	e, _ := state.Get(shared.Search, shared.SearchEntry)
	c, err := catalog.Decode([]byte(e.Value))
	s.indexer.install(c)
	return err
}

// DropAll follows a flush of the whole cluster.
func (s *Service) DropAll(ctx context.Context) error {
	if s.catalog().Len() == 0 {
		return nil
	}
	failure, refusal := s.cluster.Change(ctx, func(d *shared.Draft) []byte { d.Release(shared.Search, shared.SearchEntry); return nil })
	refusal = cmp.Or(refusal, resp.Error(failure))
	if refusal != "" {
		return resp.Errorf("ERR The keys are deleted, but the search indexes may remain: %s", refusal)
	}
	return nil
}

func (c *call) dump() error {
	if err := c.require([]string{""}, acl.Read); err != nil {
		return err
	}
	c.out.Bulk(c.s.catalog().Encode())
	return nil
}

// edit applies the command to a catalog. The user must be allowed to read each index that it affects.
func (c *call) edit(old catalog.Catalog) (next catalog.Catalog, changed bool, err error) {
	if c.in.DB != 0 && !c.replayed {
		return old, false, errDatabase
	}
	if c.dropping != nil {
		if now := old.Find(c.dropping.Name); now != nil && now.Digest != c.dropping.Digest {
			return old, false, errDropChanged
		}
	}
	next, err = old.Apply(c.cmd.FullName(), c.args)
	affected := append(old.Replaced(next), next.Replaced(old)...)
	for _, x := range affected {
		if denied := c.require(x.Prefixes, acl.Read); denied != nil {
			return old, false, denied
		}
	}
	return next, len(affected) > 0, err
}

// define serves the commands that change the catalog.
func (c *call) define() error {
	if c.s.cluster != nil {
		return c.defineShared()
	}
	next, changed, err := c.edit(c.s.catalog())
	if err != nil && c.replayed { // the keys are unaffected, and a full sync would skip the definition too
		c.s.deps.Skipped(fmt.Errorf("%s %.64q: %w", c.cmd.Name, c.args[0], err))
		err = nil
	}
	c.out.OK()
	if changed {
		c.s.indexer.install(next)
		c.txn.CountChange()
		c.host.PropagateAs(metadata.Command(catalog.SectionName, catalog.EncodeChange(c.cmd.FullName(), c.args))...)
	}
	return err
}

func (c *call) defineShared() error {
	failure, refusal := c.s.cluster.Change(c.ctx, func(d *shared.Draft) []byte {
		e, _ := d.Get(shared.Search, shared.SearchEntry)
		old, err := catalog.Decode([]byte(e.Value))
		if err != nil { // writing it back would drop the definitions of a later release
			return []byte(resp.Errorf("ERR %v", err))
		}
		switch next, changed, err := c.edit(old); {
		case err != nil:
			return []byte(err.Error())
		case next.Len() == 0:
			d.Release(shared.Search, shared.SearchEntry)
		case changed:
			d.Set(shared.Search, shared.SearchEntry, string(next.Encode()))
		}
		return nil
	})
	refusal = cmp.Or(refusal, resp.Error(failure))
	if refusal != "" {
		return refusal
	}
	c.out.OK()
	return nil
}

// create honours SKIPINITIALSCAN only on a standalone server. A member may learn of the index after later writes.
func (c *call) create() error {
	name := string(c.args[0])
	existed := c.s.catalog().Find(name) != nil
	if err := c.define(); err != nil || existed || c.txn == nil || c.s.deps.Loading() {
		return err
	}
	set := c.s.indexer.current.Load()
	if def := set.catalog.Find(name); def != nil && def.SkipInitialScan {
		return c.s.indexer.buildNow(c.ctx, c.txn, set.byDigest[def.Digest], false)
	}
	return nil
}
