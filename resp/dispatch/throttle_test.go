package dispatch_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// throttles make a write to key k in database 0 wait.
var throttles = map[string]func(d *dispatch.Dispatcher, on bool){
	"snapshot": (*dispatch.Dispatcher).ThrottleWrites,
	"backlog": func(d *dispatch.Dispatcher, on bool) {
		d.SetBacklog(map[bool]dispatch.Backlog{true: keyBacklog{key: "k"}}[on])
	},
	"migration": func(d *dispatch.Dispatcher, on bool) {
		var slots slot.Set
		if on {
			slots.Add(slot.OfString("k"))
		}
		d.ThrottleSlots(&slots)
	},
}

// throttledWriter returns a client whose write waits until throttle is turned off.
func throttledWriter(t *testing.T, throttle func(*dispatch.Dispatcher, bool)) (*rig, *dialed) {
	r := newRig(t, &switchboard{}, nil)
	c := r.dial()
	c.send("SET k old").want("+OK")
	cutSnapshot(t, r.s)
	throttle(r.d, true)
	c.send("SET k new")
	require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
	return r, c
}

func TestThrottledPipelineIsNotBuffered(t *testing.T) {
	const requests, size = 1024, 64 << 10 // more than the socket buffers hold
	pipeline := []byte(strings.Repeat(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", size, make([]byte, size)), requests))
	for name, throttle := range throttles {
		t.Run(name, func(t *testing.T) {
			r, c := throttledWriter(t, throttle)
			require.NoError(t, c.SetWriteDeadline(time.Now().Add(time.Second)))
			sent, err := c.Write(pipeline)
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			require.Less(t, r.srv.Conns()[0].Memory(), int64(1<<20))

			throttle(r.d, false)
			require.NoError(t, c.SetWriteDeadline(time.Now().Add(time.Minute)))
			_, err = c.Write(pipeline[sent:])
			require.NoError(t, err)
			for range 1 + requests {
				c.want("+OK")
			}
		})
	}
}

func TestThrottledWriteEndsWithItsConnection(t *testing.T) {
	for name, throttle := range throttles {
		t.Run(name, func(t *testing.T) {
			r, c := throttledWriter(t, throttle)
			require.NoError(t, c.Close())
			require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 0 }, time.Minute, time.Millisecond)
			throttle(r.d, false)
			r.dial().send("GET k").want("$3", "old")
		})
	}
}

type discardImages struct{}

func (discardImages) PreImage(*store.Image) {}

// cutSnapshot starts a snapshot that does not advance.
func cutSnapshot(t *testing.T, s *store.Store) {
	var txn store.Txn
	txn.BeginAll(s, 0)
	defer txn.End()
	t.Cleanup(txn.Cut(discardImages{}).End)
}

// keyBacklog covers one key of database 0.
type keyBacklog struct {
	dispatch.Backlog
	key string
}

func (b keyBacklog) Covers(db int, key []byte) bool { return db == 0 && string(key) == b.key }

func TestBacklogDelaysOnlyItsWrites(t *testing.T) {
	r, c := throttledWriter(t, throttles["backlog"])
	other := r.dial()
	other.send("GET k").want("$3", "old")
	other.send("SET {k}2 v").want("+OK")
	r.d.SetBacklog(keyBacklog{key: "another"})
	c.want("+OK")
}
