package sketch_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/internal/sketch"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/session"
)

func setup(settings commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	return [][]command.Command{
		sketch.Commands(func() *sketch.Defaults {
			if !settings.On("configured") {
				return &sketch.Builtin
			}
			return &sketch.Defaults{
				BloomErrorRate: 0.001, BloomCapacity: 500, BloomExpansion: 4,
				CuckooCapacity: 4, CuckooBucketSize: 3, CuckooIterations: 5, CuckooExpansion: 2, CuckooMaxLayers: 2,
			}
		}, func() {}),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
		str.Commands(str.Options{MaxBulk: func() int64 { return 512 << 20 }, LazyExpire: no}),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }

func TestReplayReportsIgnoredDefaults(t *testing.T) {
	d := sketch.Builtin
	d.BloomErrorRate, d.CuckooCapacity, d.CuckooExpansion = 0.001, 5000, 2
	for line, want := range map[string]bool{
		"BF.ADD k x":                     true,
		"BF.INSERT k ERROR 0.01 ITEMS x": false,
		"BF.RESERVE k 0.01 100":          false,
		"CF.ADD k x":                     true,
		"CF.RESERVE k 100":               true,
		"CF.RESERVE k 100 EXPANSION 1":   false,
	} {
		for _, source := range []session.Flags{0, session.InReplay} {
			reported := false
			b := commandtest.New(t, sketch.Commands(func() *sketch.Defaults { return &d }, func() { reported = true }))
			b.Client(source).Do(strings.Fields(line)...)
			require.Equal(t, want && source != 0, reported, line)
		}
	}
}
