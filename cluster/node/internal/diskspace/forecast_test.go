package diskspace

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/store/persist"
)

const mb = 1_000_000

func withAOF(data, base, disk int64) Sample {
	return Sample{
		Data: data * mb, Free: (disk - base) * mb,
		AppendOnly: true, AOF: base * mb, AOFBase: base * mb, RewritePercentage: 100,
	}
}

func withRDB(data, file, disk int64) Sample {
	return Sample{Data: data * mb, Free: (disk - file) * mb, Saves: true, RDB: file * mb}
}

func during(s Sample, written int64) Sample {
	s.Snapshot = true
	s.Free -= written * mb
	return s
}

func TestForecast(t *testing.T) {
	for name, c := range map[string]struct {
		samples []Sample
		need    string // empty without a warning
	}{
		"no persistence":                  {[]Sample{{Data: 1000 * mb}}, ""},
		"an AOF fits":                     {[]Sample{withAOF(1000, 1000, 4000)}, ""},
		"the data outgrows the disk":      {[]Sample{withAOF(1000, 1000, 4000), withAOF(1700, 1000, 4000)}, "4250 MB"},
		"an early rewrite fits":           {[]Sample{withAOF(4, 0, 50)}, ""},
		"the second save does not fit":    {[]Sample{withRDB(600, 0, 1000)}, "1200 MB"},
		"a save shows smaller files":      {[]Sample{withRDB(600, 0, 1000), withRDB(600, 100, 1000)}, ""},
		"data arrives during a save":      {[]Sample{withRDB(1, 0, 1000), withRDB(600, 1, 1000)}, "1200 MB"},
		"a full sync brings its file":     {[]Sample{withRDB(1, 0, 1000), {Data: 600 * mb, Free: 900 * mb, Saves: true, RDB: 100 * mb, Loaded: 5}}, ""},
		"the data shrinks":                {[]Sample{withRDB(600, 600, 1000), withRDB(100, 600, 1000)}, ""},
		"a temporary file is no shortage": {[]Sample{withRDB(450, 450, 1000), during(withRDB(450, 450, 1000), 400)}, ""},
		"a save does not end the warning": {[]Sample{withRDB(600, 600, 1000), during(withRDB(600, 600, 1000), 1)}, "1200 MB"},
		"a little space does not end it":  {[]Sample{withRDB(600, 600, 1190), withRDB(600, 600, 1210)}, "1200 MB"},
		"the disk grows":                  {[]Sample{withRDB(600, 600, 1000), withRDB(600, 600, 2000)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var f Forecast
			var found []health.Finding
			for _, s := range c.samples {
				found = f.Observe(s)
			}
			if c.need == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Contains(t, found[0].Summary, "need about "+c.need)
			require.False(t, found[0].IsProblem(), "it must change no exit status")
		})
	}
}

func grown(s Sample, log int64) Sample {
	s.AOF += log * mb
	s.Free -= log * mb
	return s
}

func TestAOFLimit(t *testing.T) {
	saves := withAOF(10, 10, 110)
	saves.Saves = true
	for name, c := range map[string]struct {
		samples []Sample
		limit   int64
	}{
		"no AOF":                           {[]Sample{withRDB(1, 1, 48)}, persist.NoSpaceLimit},
		"a small volume":                   {[]Sample{withAOF(1, 1, 48)}, 24 * mb},
		"the log does not move the limit":  {[]Sample{grown(withAOF(1, 1, 48), 30)}, 24 * mb},
		"nor does a temporary file":        {[]Sample{withAOF(10, 10, 48), during(withAOF(10, 10, 48), 9)}, 24 * mb},
		"the first save needs room too":    {[]Sample{saves}, 50 * mb},
		"a rewrite would free little":      {[]Sample{withAOF(440, 440, 1000)}, 550 * mb},
		"the base would not fit":           {[]Sample{withAOF(460, 460, 1000)}, persist.NoSpaceLimit},
		"the log has left it no room":      {[]Sample{grown(withAOF(100, 100, 1000), 850)}, persist.NoSpaceLimit},
		"the log has only new data so far": {[]Sample{withAOF(1, 1, 1000), grown(withAOF(600, 1, 1000), 600)}, persist.NoSpaceLimit},
	} {
		t.Run(name, func(t *testing.T) {
			var f Forecast
			for _, s := range c.samples {
				f.Observe(s)
			}
			require.Equal(t, c.limit, f.AOFLimit())
		})
	}
}
