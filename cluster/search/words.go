package search

import (
	"github.com/sextantdb/sextant/cluster/search/ft"
)

// This file serves the commands that read synonyms and dictionaries, and FT.EXPLAIN.

func (c *call) dumpSynonyms() error {
	def, err := c.find(c.args[0], "")
	if err == nil {
		def.Synonyms.WriteDump(c.out)
	}
	return err
}

func (c *call) dumpDictionary() error {
	var d ft.Dictionary
	if c.in.DB == 0 {
		d = c.s.catalog().Dictionary(string(c.args[0]))
	}
	d.WriteDump(c.out)
	return nil
}

func (c *call) spellcheck() error {
	def, err := c.find(c.args[0], "")
	if err != nil {
		return err
	}
	q := question{Op: opSpell, args: c.s.withDefaults(c.args)}
	if q.spelling, err = ft.ParseSpelling(def.Definition, q.args); err != nil {
		return err
	}
	defer c.limit(q.spelling.Timeout)()
	return c.withMemory(c.s.queries, func() error {
		parts, err := c.gather(def, q)
		if err != nil {
			return err
		}
		sum, err := sumStats(parts)
		if err != nil {
			return err
		}
		corrections, err := q.spelling.Correct(sum, c.s.catalog().Dictionary, c.scope())
		if err == nil {
			err = c.admitResult(corrections.Bytes())
		}
		if err == nil {
			corrections.Write(c.out)
		}
		return err
	})
}

// spell is a shard's part of spellcheck.
func spell(x *index, q *question, sc ft.Scope) (encoded []byte, err error) {
	spelling := q.spelling
	if spelling == nil {
		if spelling, err = ft.ParseSpelling(x.Definition(), q.args); err != nil {
			return nil, err
		}
	}
	stats, err := x.Spell(spelling, sc)
	if err != nil {
		return nil, err
	}
	return stats.Encode(), nil
}

func (c *call) explain() error {
	q := question{args: c.args}
	def, err := c.find(c.args[0], "")
	if err == nil {
		err = c.prepare(def, &q)
	}
	if err != nil {
		return err
	}
	defer c.limit(q.request.Timeout)()
	return c.withMemory(c.s.queries, func() error {
		text, err := q.request.Explain(def.Definition, c.scope())
		if err == nil {
			c.out.BulkString(text)
		}
		return err
	})
}
