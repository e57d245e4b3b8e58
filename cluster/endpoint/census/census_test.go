package census

import (
	"bytes"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/slot"
)

type connection struct {
	serial atomic.Uint64
	hung   atomic.Bool
	sent   atomic.Int64
}

type end struct {
	*connection
	to **Census
}

func (end) Peers() []bus.NodeID          { return []bus.NodeID{{}} }
func (e end) Standing(bus.NodeID) uint64 { return e.serial.Load() }

func (e end) SendControl(_ uint64, id bus.NodeID, m bus.Body) {
	e.sent.Add(1)
	if !e.hung.Load() {
		e.serial.CompareAndSwap(0, 1)
		(*e.to).Receive(id, e.serial.Load(), m.(*bus.Census))
	}
}

func TestCountsPrecedeTheConfirmationAndFollowTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b *Census
		conn := new(connection)
		a, b = New(end{conn, &b}, channel.New(nil)), New(end{conn, &a}, channel.New(nil))
		go a.Run(t.Context().Done())
		go b.Run(t.Context().Done())
		subscribe := func(k channel.Kind, names ...[]byte) time.Duration {
			start, confirmed := time.Now(), make(chan struct{})
			a.Claim(k, names)(func() { close(confirmed) })
			<-confirmed
			return time.Since(start)
		}
		b.Prepare(func(slot.Slot) bool { return true })
		names := make([][]byte, 2*updateBytes/countBytes+1)
		for i := range names {
			names[i] = []byte(strconv.Itoa(i))
		}
		require.Zero(t, subscribe(channel.Channel, names...))
		require.EqualValues(t, len(names), b.Len())

		conn.hung.Store(true)
		require.InDelta(t, waitLimit, subscribe(channel.Pattern, []byte("1*")), float64(tick))
		require.Zero(t, subscribe(channel.Channel, names[1]), "only one subscription waits for a hung peer")
		a.Release(channel.Channel, names[2:])
		conn.hung.Store(false)
		time.Sleep(2 * restartAfter)
		require.Equal(t, []int{3, 0, 0}, []int{b.Remote(names[1], false), b.Remote(names[1], true), b.Remote(names[2], false)})

		conn.hung.Store(true)
		conn.serial.Store(0)
		time.Sleep(2 * tick)
		require.Zero(t, b.Len())
	})
}

func TestCountsAreSentOnlyWhileTheyAreNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b *Census
		conn := new(connection)
		a, b = New(end{conn, &b}, channel.New(nil)), New(end{conn, &a}, channel.New(nil))
		go a.Run(t.Context().Done())
		go b.Run(t.Context().Done())
		messagesFor := func(k channel.Kind, name string) int64 {
			synctest.Wait() // Prepare returns before the acknowledgement of the counts is sent
			before, confirmed := conn.sent.Load(), make(chan struct{})
			a.Claim(k, [][]byte{[]byte(name)})(func() { close(confirmed) })
			<-confirmed
			synctest.Wait()
			return conn.sent.Load() - before
		}
		elapsed := func(f func()) time.Duration {
			start := time.Now()
			f()
			return time.Since(start)
		}
		prepare := func() { b.Prepare(func(s slot.Slot) bool { return s == slot.OfString("a") }) }
		messagesFor(channel.Channel, "first")
		require.Zero(t, messagesFor(channel.Channel, "news")+messagesFor(channel.Shard, "a")+messagesFor(channel.Shard, "b")+b.Len())

		require.Zero(t, elapsed(prepare))
		require.Equal(t, []int{1, 1}, []int{b.Remote([]byte("news"), false), b.Remote([]byte("a"), true)})
		require.Zero(t, messagesFor(channel.Shard, "b"), "another shard has this channel")
		require.Positive(t, messagesFor(channel.Pattern, "n*"))
		require.Equal(t, 2, b.Subscribers([]byte("b"), true))
		require.Equal(t, 2, b.Remote([]byte("news"), false))

		time.Sleep(2*demandLasts + tick)
		messagesFor(channel.Channel, "last")
		require.Zero(t, messagesFor(channel.Channel, "news")+b.Len())
		a.Release(channel.Pattern, [][]byte{[]byte("n*")})

		conn.hung.Store(true)
		require.Zero(t, elapsed(func() { b.Remote([]byte("news"), false) }))
		require.Equal(t, waitLimit, elapsed(prepare))
		require.Zero(t, elapsed(prepare), "only one call waits for a hung peer")
		conn.hung.Store(false)
		time.Sleep(2 * tick)
		require.Equal(t, 2, b.Remote([]byte("news"), false))
	})
}

// Each word of updates is a count and a pattern.
func FuzzPatternCounts(f *testing.F) {
	f.Add([]byte("1a* 2ab* 1 3[a\\ 0a* 1*c 0x 0"), []byte("abc"))
	f.Fuzz(func(t *testing.T, updates, name []byte) {
		c, model, want := New(nil, channel.New(nil)), map[string]int{}, 0
		for i, word := range bytes.Fields(updates) {
			e := bus.SubscriberCount{Pattern: word[1:], Count: uint32(word[0] % 4)}
			require.True(t, c.update(bus.NodeID{}, 1, &bus.Census{Reset: i == 0, Counts: []bus.SubscriberCount{e}}, 0))
			model[string(e.Pattern)] = int(e.Count)
		}
		for pattern, n := range model {
			if glob.Match(pattern, name) {
				want += n
			}
		}
		require.Equal(t, want, c.Remote(name, false))
	})
}
