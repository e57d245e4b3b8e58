package search

import (
	"cmp"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
)

// hybrid serves FT.HYBRID. The shards see two ordinary aggregations, which share one timeout and one budget.
func (c *call) hybrid() error {
	began := time.Now()
	def, err := c.find(c.args[0], "")
	if err != nil {
		return err
	}
	h, err := ft.ParseHybrid(def.Definition, c.args)
	if err != nil {
		return err
	}
	defer c.limit(cmp.Or(h.Timeout(), c.s.deps.Defaults().Timeout))()
	return c.withMemory(c.s.queries, func() error {
		answer, err := c.gatherHybrid(def, h)
		if err != nil {
			return err
		}
		if err = c.admitResult(answer.Bytes()); err == nil {
			answer.WriteHybrid(c.out, time.Since(began))
		}
		return err
	})
}

func (c *call) gatherHybrid(def *catalog.Index, h *ft.Hybrid) (*ft.Answer, error) {
	ask := func(s *ft.Search, kept int64) (*ft.Answer, error) {
		q := question{Op: opRun, Aggregate: true, args: s.Args, request: s.Request}
		if err := q.addSynonyms(def); err != nil {
			return nil, err
		}
		return c.gatherAnswer(def, q, kept)
	}
	text, err := ask(&h.Text, 0)
	if err != nil {
		return nil, err
	}
	vector, err := ask(&h.Vector, text.Bytes())
	if err != nil {
		return nil, err
	}
	c.budget.release() // Fuse counts the rows that it keeps
	return h.Fuse(text, vector, c.scope())
}
