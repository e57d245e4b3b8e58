package diskspace

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/health"
)

const mb = 1_000_000

func withAOF(data, base, disk int64) Sample {
	return Sample{
		Data: data * mb, Free: (disk - base) * mb,
		AppendOnly: true, AOF: base * mb, AOFBase: base * mb, RewritePercentage: 100, RewriteMinSize: 64 * mb,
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
		"the data outgrows the disk":      {[]Sample{withAOF(1000, 1000, 4000), withAOF(1400, 1000, 4000)}, "4550 MB"},
		"the first rewrite does not fit":  {[]Sample{withAOF(4, 0, 50)}, "69 MB"},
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
