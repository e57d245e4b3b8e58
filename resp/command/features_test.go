package command

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

func TestRefuseLevel(t *testing.T) {
	for _, c := range []struct {
		cluster, needed feature.Level
		want            resp.Error
	}{
		{0, value.Stream.Level(), ""},
		{0, value.JSON.Level(), resp.ErrMixedReleases},
		{1, value.Array.Level(), ""},
		{3, value.TimeSeries.Level(), ErrNoSeries},
		{4, value.TimeSeries.Level(), ""},
		{4, 5, "ERR this feature needs release 0.10.0 or later on every node of the cluster; upgrade or forget the other nodes"},
	} {
		require.Equal(t, c.want, RefuseLevel(c.cluster, c.needed), "%v", c)
	}
	for typ := range value.TimeSeries + 1 {
		require.Equal(t, typ.NewFormat(), typ.Level() > 0, "%v", typ)
	}
}
