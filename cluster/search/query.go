package search

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/acl"
)

func (c *call) search() error    { return c.query(question{Op: opRun, args: c.args}) }
func (c *call) aggregate() error { return c.query(question{Op: opRun, args: c.args, Aggregate: true}) }

func (c *call) query(q question) error {
	def, err := c.find(c.args[0], "")
	if err == nil {
		err = c.prepare(def, &q)
	}
	if err != nil {
		return err
	}
	defer c.limit(q.request.Timeout)()
	return c.withMemory(c.s.queries, func() error { return c.attemptQuery(def, q) })
}

func (c *call) attemptQuery(def *catalog.Index, q question) error {
	r := q.request
	if r.Streams() {
		return c.openStream(def, q)
	}
	answer, err := c.gatherAnswer(def, q, 0)
	if err != nil {
		return err
	} else if r.Cursor {
		return c.openCursor(c.newCursor(def, r, answer))
	}
	if err = c.admitResult(answer.Bytes()); err == nil {
		answer.Write(c.out)
	}
	return err
}

// gatherAnswer merges the results of all shards. The command's earlier answers keep their share of the budget, which is kept bytes.
func (c *call) gatherAnswer(def *catalog.Index, q question, kept int64) (*ft.Answer, error) {
	parts, err := c.gatherRanked(def, q)
	if err != nil {
		return nil, err
	}
	results, err := resultsOf(q.request, parts)
	if err != nil {
		return nil, err
	}
	c.budget.release() // Merge counts the rows that it keeps
	c.budget.add(kept)
	return q.request.Merge(results, c.scope())
}

func resultsOf(r *ft.Request, parts []*part) (results []*ft.Result, err error) {
	results = make([]*ft.Result, len(parts))
	for i := 0; i < len(parts) && err == nil; i++ {
		results[i] = parts[i].result
		if results[i] == nil {
			results[i], err = r.DecodeResult(parts[i].encoded)
		}
	}
	return results, err
}

// gatherRanked first sums the statistics that scores depend on, unless a single part covers all slots.
func (c *call) gatherRanked(def *catalog.Index, q question) ([]*part, error) {
	if ranked := q.request.NeedsStats(); !ranked || c.s.cluster == nil || c.s.cluster.View().Size == 1 {
		if parts, err := c.gather(def, q); err != nil || !ranked || len(parts) == 1 {
			return parts, err
		}
	}
	stats, err := c.gatherStats(def, q)
	if err != nil {
		return nil, err
	}
	q.Stats = stats
	return c.gather(def, q)
}

// gatherStats returns the encoded statistics of all shards for a query.
func (c *call) gatherStats(def *catalog.Index, q question) ([]byte, error) {
	parts, err := c.gather(def, question{Op: opStats, Aggregate: q.Aggregate, args: q.args})
	if err != nil {
		return nil, err
	}
	sum, err := sumStats(parts)
	if err != nil {
		return nil, err
	}
	return sum.Encode(), nil
}

func sumStats(parts []*part) (*ft.Stats, error) {
	sum := new(ft.Stats)
	for _, p := range parts {
		stats, err := ft.DecodeStats(p.encoded)
		if err != nil {
			return nil, err
		}
		sum.Add(stats)
	}
	return sum, nil
}

// gatherWithMemory is gather for a command that has no TIMEOUT and merges no rows.
func (c *call) gatherWithMemory(def *catalog.Index, q question) (parts []*part, err error) {
	defer c.limit(0)()
	err = c.withMemory(c.s.queries, func() (err error) {
		if parts, err = c.gather(def, q); err == nil && q.Op == opTags { // the reply is as large as the parts
			err = c.admitResult(c.budget.held.Load())
		}
		return err
	})
	return parts, err
}

func (c *call) info() error {
	def, err := c.find(c.args[0], catalog.ErrUnknownIndex)
	if err != nil {
		return err
	}
	parts, err := c.gatherWithMemory(def, question{Op: opInfo})
	if err != nil {
		return err
	}
	sum, seen := ft.Info{Cursors: c.s.cursors.count(def)}, map[bus.NodeID]bool{}
	for _, p := range parts {
		i := *p.Info
		if seen[p.node] { // the other figures describe the whole node
			i = ft.Info{Docs: i.Docs, Records: i.Records, Indexing: i.Indexing, Progress: i.Progress}
		}
		sum.Add(i)
		seen[p.node] = true
	}
	sum.AllCursors, sum.MaxCursors = c.s.cursors.count(nil), maxCursors
	def.WriteInfo(c.out, sum)
	return nil
}

// names gathers tags or keys, sorted and distinct. It reports whether a shard has more keys than it listed.
func (c *call) names(def *catalog.Index, q question) (names [][]byte, more bool, err error) {
	parts, err := c.gatherWithMemory(def, q)
	for _, p := range parts {
		names, more = append(names, p.Names...), more || p.More
	}
	slices.SortFunc(names, bytes.Compare)
	return slices.CompactFunc(names, bytes.Equal), more, err
}

func (c *call) tagValues() error {
	def, err := c.find(c.args[0], "")
	if err != nil {
		return err
	}
	tags, _, err := c.names(def, question{Op: opTags})
	if err != nil {
		return err
	}
	c.out.Set(len(tags))
	for _, tag := range tags {
		c.out.Bulk(tag)
	}
	return nil
}

func (c *call) visible() []*index {
	return slices.DeleteFunc(slices.Clone(c.s.indexer.current.Load().all), func(x *index) bool {
		return c.in.DB != 0 || !c.permits(x.def.Prefixes, acl.Read)
	})
}

func (c *call) list() error {
	all := c.visible()
	c.out.Set(len(all))
	for _, x := range all {
		c.out.BulkString(x.def.Name)
	}
	return nil
}

func (c *call) status() error {
	all, now := c.visible(), c.scope().Now
	c.out.Array(len(all))
	figure := func(name string, n int64) {
		c.out.BulkString(name)
		c.out.Int(n)
	}
	for _, x := range all {
		percent, i := int64(100*c.s.indexer.progress(x)), x.Info(ft.Scope{Now: now})
		c.out.Map(5)
		c.out.BulkString("name")
		c.out.BulkString(x.def.Name)
		figure("documents", i.Docs)
		figure("bytes", i.Bytes)
		figure("failures", i.Failures)
		figure("percent", percent)
	}
	return nil
}
