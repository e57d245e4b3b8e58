package stream_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/commandtest"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/stream"
	"github.com/sextantdb/sextant/store/value"
)

// setup makes the family and, for looking at what it did, the generic one.
func setup(s commandtest.Settings) [][]command.Command {
	no := func() bool { return false }
	limits := commandtest.Limits(func(l *value.Limits) {
		s.Int("stream-node-max-entries", &l.StreamEntries)
		s.Int("stream-node-max-bytes", &l.StreamBytes)
	})
	return [][]command.Command{
		stream.Commands(stream.Options{Limits: limits}),
		generic.Commands(generic.Options{LFU: no, Compress: no, LazyExpire: no, LazyServerDel: no}),
	}
}

func TestScripts(t *testing.T) { commandtest.Scripts(t, "testdata/*.txt", setup) }
