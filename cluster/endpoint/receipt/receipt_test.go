package receipt

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// pair is a sender and a receiver whose traffic travels when the test calls deliver.
type pair struct {
	sender, receiver *Ledger
	serial           uint64
	transit          []func()
	missed           []time.Time
}

func newPair() *pair {
	p := &pair{serial: 1}
	p.sender = New(p, nil)
	p.restartReceiver()
	return p
}

func (p *pair) restartReceiver() {
	p.receiver = New(p, func(before time.Time) { p.missed = append(p.missed, before) })
	p.reconnect()
}

func (p *pair) reconnect()               { p.serial, p.transit = p.serial+1, nil }
func (p *pair) publish()                 { p.sender.Queue(bus.NodeID{}, make([][]byte, 2)) }
func (p *pair) IsMember(bus.NodeID) bool { return true }

func (p *pair) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	for range frames {
		p.transit = append(p.transit, func() { p.receiver.Arrived(to, p.serial) })
	}
	return true, false
}

func (p *pair) SendInOrder(to bus.NodeID, m bus.Body) {
	p.transit = append(p.transit, func() { p.receiver.Receive(to, p.serial, m.(*bus.Receipt)) })
}

func (p *pair) SendControl(serial uint64, to bus.NodeID, m bus.Body) {
	p.sender.Receive(to, serial, m.(*bus.Receipt))
}

func (p *pair) deliver() {
	for _, f := range p.transit {
		f()
	}
	p.transit = nil
}

func TestReceiverLearnsOfEachLossOnce(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*pair)
		lost  bool
	}{
		"no fault":             {(*pair).publish, false},
		"idle connection ends": {(*pair).reconnect, false},
		"idle node restarts":   {(*pair).restartReceiver, false},
		"two receipts in transit": {func(p *pair) {
			p.publish()
			p.sender.Tick()
			p.publish()
		}, false},
		"connection ends between a message and its receipt": {func(p *pair) {
			p.publish()
			p.deliver()
			p.reconnect()
		}, false},
		"sender restarts and loses its first message": {func(p *pair) {
			p.sender = New(p, nil)
			p.publish()
			p.reconnect()
		}, true},
		"node is unreachable": {func(p *pair) { p.sender.Skipped(bus.NodeID{}) }, true},
		"connection ends with a message and a receipt": {func(p *pair) {
			p.publish()
			p.sender.Tick()
			p.reconnect()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair()
				round := func() {
					time.Sleep(time.Second)
					p.sender.Tick()
					p.deliver()
				}
				p.publish()
				round()
				var want []time.Time
				c.fault(p)
				if c.lost {
					want = append(want, time.Now())
				}
				round()
				p.publish()
				round()
				require.Equal(t, want, p.missed)
				p.sender.Tick()
				require.Empty(t, p.transit, "an idle sender requests no receipts")
			})
		})
	}
}

func TestAwaitDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair()
		var done atomic.Int64
		await := func() int64 {
			p.publish()
			p.sender.AwaitDelivery(func() { done.Add(1) })
			return done.Load()
		}
		require.Zero(t, await())
		p.deliver()
		require.EqualValues(t, 1, await(), "the second call waits")
		time.Sleep(2 * waitLimit)
		require.EqualValues(t, 3, await(), "only one call waits for a hung node")
		p.deliver()
		require.EqualValues(t, 3, await(), "the node has replied")
	})
}
