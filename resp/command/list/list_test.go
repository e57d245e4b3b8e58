package list_test

import (
	"strconv"
	"testing"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/list"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/command/txn"
	"github.com/sextantdb/sextant/store/value"
)

// setup makes the family and, for looking at what it did, others.
func setup(s commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	limits := commandtest.Limits(func(l *value.Limits) {
		if n, err := strconv.Atoi(s["list-max-listpack-size"]); err == nil {
			l.ListSize = n
		}
	})
	o := list.Options{Limits: limits}
	return [][]command.Command{
		append(list.Commands(o), list.Blocking(o)...),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
		str.Commands(str.Options{MaxBulk: func() int64 { return 512 << 20 }, LazyExpire: no}),
		txn.Commands(),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }
