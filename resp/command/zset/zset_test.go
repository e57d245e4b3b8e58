package zset_test

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/zset"
	"github.com/sextantdb/sextant/store/value"
)

// setup makes the family and, for looking at what it did, the generic one.
func setup(s commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	limits := commandtest.Limits(func(l *value.Limits) {
		if n, err := strconv.Atoi(s["zset-max-listpack-entries"]); err == nil {
			l.ZSetEntries = n
		}
	})
	o := zset.Options{Limits: limits, Rand: rand.Uint64}
	return [][]command.Command{
		append(zset.Commands(o), zset.Blocking(o)...),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }
