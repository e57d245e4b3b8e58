package archive

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

func TestSuggestionsNeedAFeatureLevel(t *testing.T) {
	var c Contents
	c.noteLevel(&rdb.Record{Value: rdb.Value{Type: value.String}})
	require.Zero(t, c.Level)
	c.noteLevel(&rdb.Record{Value: rdb.Value{Type: value.Suggestions, Object: value.NewSuggestionDictionary()}})
	require.Equal(t, feature.Release012, c.Level)
}
