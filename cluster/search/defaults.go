package search

import (
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
)

// The entry node writes its settings and the synonyms of the query's words into the command, as options that follow the query. All shards
// and all windows of a cursor then parse the same command. The client's own options come later, and so take precedence.

// Defaults are the settings of a query that does not name its own.
type Defaults struct {
	Dialect int64
	Timeout time.Duration // 0 for the built-in limit
}

// withOptions returns a copy of an index, a query and their options, with more options.
func withOptions(args [][]byte, options ...[]byte) [][]byte {
	return slices.Concat(args[:2], options, args[2:])
}

func (s *Service) withDefaults(args [][]byte) [][]byte {
	d := s.deps.Defaults()
	if d.Dialect > 1 {
		args = withOptions(args, []byte("DIALECT"), strconv.AppendInt(nil, d.Dialect, 10))
	}
	if d.Timeout > 0 {
		args = withOptions(args, []byte("TIMEOUT"), strconv.AppendInt(nil, d.Timeout.Milliseconds(), 10))
	}
	return args
}

// prepare completes and parses a client's FT.SEARCH or FT.AGGREGATE.
func (c *call) prepare(def *catalog.Index, q *question) error {
	q.args = c.s.withDefaults(q.args)
	if err := q.parse(def.Definition); err != nil {
		return err
	}
	return q.addSynonyms(def)
}

// addSynonyms parses a question again if one of its words has synonyms.
func (q *question) addSynonyms(def *catalog.Index) error {
	options := def.Synonyms.Options(q.request)
	if options == nil {
		return nil
	}
	q.args = withOptions(q.args, options...)
	return q.parse(def.Definition)
}
