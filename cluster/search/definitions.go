package search

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/store/feature"
)

// A standalone server journals the changes of its catalog as metadata records, which Redis and earlier releases ignore. A cluster
// keeps the catalog in one entry of the shared state. Both write it into snapshots, as a metadata.Section.

// Snapshot implements metadata.Section.
func (s *Service) Snapshot() []byte {
	if c := s.catalog(); !c.Empty() {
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

// Loaded returns the definitions in the data that a cluster node has loaded.
func (s *Service) Loaded() catalog.Catalog { return *s.loaded.Load() }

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
	c, err := s.decodeShared(string(e.Value))
	s.indexer.install(c)
	return err
}

// decodedCatalog is an entry of the shared state, with the results of catalog.Decode.
type decodedCatalog struct {
	encoded string
	catalog catalog.Catalog
	err     error
}

// decodeShared decodes the entry of the shared state only if it has changed. It can have megabytes, and most changes leave it alone.
func (s *Service) decodeShared(encoded string) (catalog.Catalog, error) {
	last := s.decoded.Load()
	if last == nil || last.encoded != encoded {
		last = &decodedCatalog{encoded: encoded}
		last.catalog, last.err = catalog.Decode([]byte(encoded))
		s.decoded.Store(last)
	}
	return last.catalog, last.err
}

// DropAll follows a flush of the whole cluster.
func (s *Service) DropAll(ctx context.Context) error {
	if s.catalog().Empty() {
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
	return next, len(affected) > 0 || !old.SameDictionaries(next), err
}

// define serves the commands that change the catalog.
func (c *call) define() error {
	return c.change(func(w *resp.Writer, _, _ catalog.Catalog) { w.OK() })
}

// defineSynonyms checks the user even if nothing changes, because an OK would reveal that the group has the words.
func (c *call) defineSynonyms() error {
	if def := c.s.catalog().Find(string(c.args[0])); def != nil {
		if err := c.require(def.Prefixes, acl.Read); err != nil {
			return err
		}
	}
	return c.define()
}

// defineWords serves FT.DICTADD and FT.DICTDEL, which reply with the number of words that they have changed.
func (c *call) defineWords() error {
	return c.change(func(w *resp.Writer, old, next catalog.Catalog) {
		name := string(c.args[0])
		grown := next.Dictionary(name).Len() - old.Dictionary(name).Len()
		w.Int(int64(max(grown, -grown)))
	})
}

// changeReply writes the reply of a change that has succeeded.
type changeReply func(w *resp.Writer, old, next catalog.Catalog)

func (c *call) change(reply changeReply) error {
	if c.s.cluster != nil {
		return c.changeShared(reply)
	}
	old := c.s.catalog()
	next, changed, err := c.edit(old)
	if err != nil && c.replayed { // the keys are unaffected, and a full sync would skip the definition too
		c.s.deps.Skipped(fmt.Errorf("%s %.64q: %w", c.cmd.Name, c.args[0], err))
		err = nil
	}
	reply(c.out, old, next)
	if changed {
		c.s.indexer.install(next)
		c.txn.CountChange()
		c.host.PropagateAs(metadata.Command(catalog.SectionName, catalog.EncodeChange(c.cmd.FullName(), c.args))...)
	}
	return err
}

// successMark precedes the reply that an edit of the shared state returns. Any other result is the text of an error.
const successMark = "\x00"

const errWordsTooEarly resp.Error = "ERR Synonyms and dictionaries need a release after " + feature.OldestPeer + " on every node"

func (c *call) changeShared(reply changeReply) error {
	result, refusal := c.s.cluster.Change(c.ctx, func(d *shared.Draft) []byte {
		e, _ := d.Get(shared.Search, shared.SearchEntry)
		old, err := c.s.decodeShared(string(e.Value))
		if err != nil { // writing it back would drop the definitions of a later release
			return []byte(resp.Errorf("ERR %v", err))
		}
		next, changed, err := c.edit(old)
		switch {
		case err != nil:
			return []byte(err.Error())
		case next.HasWords() && !old.HasWords() && !c.s.cluster.View().Supports(feature.Release012):
			return []byte(errWordsTooEarly)
		case next.Empty():
			d.Release(shared.Search, shared.SearchEntry)
		case changed:
			d.Set(shared.Search, shared.SearchEntry, string(next.Encode()))
		}
		w := resp.NewWriter([]byte(successMark), 2) // the replies are the same in both protocols
		reply(w, old, next)
		return w.Bytes()
	})
	result, succeeded := bytes.CutPrefix(result, []byte(successMark))
	if !succeeded {
		return cmp.Or(refusal, resp.Error(result))
	}
	c.out.Raw(result)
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
