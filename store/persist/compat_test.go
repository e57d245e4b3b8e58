package persist

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
)

func TestAOFWithTheCallbacksOfTheFirstRelease(t *testing.T) {
	w := newWorld(t, disktest.New())
	o, log := w.aof.o, journalLog{w.journal}
	o.Journal, o.Tap, o.Mark, o.Total = nil, log.tap, log.mark, log.Total
	o.Observer, o.Synced, o.Fatal = nil, w.Synced, w.Fatal
	w.aof = NewAOF(o)

	require.NoError(t, w.open())
	w.set("a", "1")
	_, err := w.aof.Rewrite(false)
	require.NoError(t, err)
	w.rewritten()
	w.committed(w.set("b", "2"))
	after := w.again(w.disk.PowerCut(func(int) int { return 0 }))
	require.NoError(t, after.load())
	require.Equal(t, map[string]string{"a": "1", "b": "2"}, after.state())

	w.disk.Fail("write", syscall.EIO)
	w.set("c", "3")
	w.await(func() bool { return w.fatal.Load() > 0 })
}
