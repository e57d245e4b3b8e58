package dispatch_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// eventList returns a list of n compressible elements of about 550 bytes.
func eventList(n int) value.Object {
	o := value.NewLargeList()
	list := value.ListOf(nil, o)
	for i := range n {
		list.Push(fmt.Append(nil, strings.Repeat("order paid ", 50), i), false, value.UsualLimits())
	}
	return o
}

// decodeRestore sends a RESTORE, and returns once its payload is decoded and it waits at a pause.
func decodeRestore(r *rig, c *dialed, payload []byte) {
	for {
		_, err := c.Write(resp.AppendCommandStrings(nil, "RESTORE", "k", "0", string(payload)))
		require.NoError(r.t, err)
		r.eventually(func() bool { return r.d.Stats.Jobs.Load() == 1 || r.s.TotalKeys() == 1 })
		r.d.Pause(dispatch.PauseWrites, 1e6)
		r.eventually(func() bool { return r.d.Stats.Blocked.Load() == 1 || r.s.TotalKeys() == 1 })
		if r.s.TotalKeys() == 0 {
			return
		}
		r.d.Unpause() // the command was faster than the pause
		c.send("DEL k").want("+OK", ":1")
		r.eventually(func() bool { return r.s.PoolStats().Block == 0 })
	}
}

func TestRestoreCompressesAListAsItReads(t *testing.T) {
	const elements = 20_000
	o := eventList(elements)
	payload := rdb.AppendPayload(nil, &rdb.Value{Type: value.List, Encoding: o.Encoding(), Object: o}, rdb.WriterOptions{})
	for name, end := range map[string]func(*rig, *dialed){
		"stored": func(r *rig, c *dialed) {
			r.d.Unpause()
			c.want("+OK")
			runtime.GC()
			c.send("LLEN k", "LINDEX k 5000", "DEL k").want(fmt.Sprint(":", elements), "$554", strings.Repeat("order paid ", 50)+"5000", ":1")
		},
		"refused": func(r *rig, c *dialed) {
			storeKey(r.s, "k", 1)
			r.d.Unpause()
			c.want("-" + string(resp.ErrBusyKey))
			require.Zero(r.t, r.s.PoolStats().Block)
		},
		"dropped": func(r *rig, c *dialed) { require.NoError(r.t, c.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil, nil)
			r.d.SetMemory(dispatch.Memory{Policy: store.NoEviction, Compression: true})
			c := r.dial()
			decodeRestore(r, c, payload)
			require.Greater(t, r.s.CompressionStats().SavedBytes, int64(len(payload)/2))
			end(r, c)
			r.eventually(func() bool {
				runtime.GC()
				return r.s.PoolStats().Block == 0
			})
		})
	}
}
