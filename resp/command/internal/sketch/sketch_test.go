package sketch_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/internal/sketch"
	"github.com/sextantdb/sextant/resp/command/str"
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
		}),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
		str.Commands(str.Options{MaxBulk: func() int64 { return 512 << 20 }, LazyExpire: no}),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }
