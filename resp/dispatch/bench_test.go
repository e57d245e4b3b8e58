package dispatch_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// allLocal is a router that serves every slot on this node.
type allLocal struct{}

func (allLocal) Version() uint64 { return 1 }
func (allLocal) Route(command.RouteQuery) command.Verdict {
	return command.Verdict{Kind: command.Local}
}

// In the mode "holds", a transaction and a migration delay other slots than that of the requests.
var requestModes = []string{"standalone", "cluster", "holds"}

// setAndGet returns a function that runs one SET and one GET without a socket.
func setAndGet(tb testing.TB, mode string) func() {
	s, err := store.New(store.Options{})
	require.NoError(tb, err)
	tb.Cleanup(s.Close)
	table, err := command.New(nil, str.Commands(str.Options{MaxBulk: func() int64 { return 1 << 20 }}))
	require.NoError(tb, err)
	o := dispatch.Options{Table: table, Store: s, ACL: acl.NewList()}
	if mode != "standalone" {
		o.Router = allLocal{}
	}
	d := dispatch.New(o)
	if mode == "holds" {
		d.Hold([]slot.Slot{slot.OfString("held")}, dispatch.HoldExclusive)
		d.FreezeSlots(slotSet("frozen"))
	}
	c, set, get := d.NewLocal(1, 0), bytes.Fields([]byte("SET k v")), bytes.Fields([]byte("GET k"))
	require.Equal(tb, "+OK\r\n", string(c.Do(set, 1)))
	return func() {
		c.Do(set, 1)
		c.Do(get, 1)
	}
}

func TestRequestPathDoesNotAllocate(t *testing.T) {
	for _, mode := range requestModes {
		require.Zero(t, testing.AllocsPerRun(1000, setAndGet(t, mode)), mode)
	}
}

func BenchmarkRequestPath(b *testing.B) {
	for _, mode := range requestModes {
		b.Run(mode, func(b *testing.B) {
			run := setAndGet(b, mode)
			for b.Loop() {
				run()
			}
		})
	}
}
