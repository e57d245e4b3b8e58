package watch

import (
	"context"
	"net"
	"sync"

	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// wire is one connection. The machine bounds what waits in it: it sends no more when too many answers are missing.
type wire struct {
	id   sentinel.ConnID
	ctx  context.Context
	end  context.CancelFunc
	more chan struct{} // capacity 1: there is something in queue

	mu    sync.Mutex
	queue [][]string // guarded by mu
}

// maxReply bounds what a server may answer: INFO is the longest.
const maxReply = 16 << 20

// dial opens a connection on a goroutine of its own.
func (w *Watcher) dial(id sentinel.ConnID, addr string) *wire {
	x := &wire{id: id, more: make(chan struct{}, 1)}
	x.ctx, x.end = context.WithCancel(context.Background())
	w.running.Add(1)
	go func() {
		defer w.running.Done()
		defer x.end()
		c, err := client.Dial(x.ctx, addr, client.Options{
			TLS: w.o.TLS(), LocalAddr: w.o.LocalAddr, Limits: resp.ReadLimits{MaxBulk: maxReply, MaxElems: 1 << 16},
		})
		if err != nil {
			w.lost(x, err)
			return
		}
		stop := context.AfterFunc(x.ctx, func() { _ = c.Close() }) // it is over, whatever that says
		defer stop()
		defer c.Close()
		local, _, _ := net.SplitHostPort(c.LocalAddr().String())
		_ = w.do(func(m *sentinel.Machine, now sentinel.Millis) { m.Opened(now, id, local) })
		w.running.Add(1)
		go func() {
			defer w.running.Done()
			x.write(c)
		}()
		for {
			v, err := c.Receive()
			if err != nil {
				w.lost(x, err)
				return
			}
			w.received(x, v)
		}
	}()
	return x
}

// send queues a command.
func (x *wire) send(argv []string) {
	x.mu.Lock()
	x.queue = append(x.queue, argv)
	x.mu.Unlock()
	select {
	case x.more <- struct{}{}:
	default:
	}
}

// write sends what is queued, until the connection is closed.
func (x *wire) write(c *client.Client) {
	for {
		select {
		case <-x.ctx.Done():
			return
		case <-x.more:
		}
		x.mu.Lock()
		queue := x.queue
		x.queue = nil
		x.mu.Unlock()
		var err error
		for _, argv := range queue {
			if err == nil {
				err = c.Send(argv...)
			}
		}
		if err == nil {
			err = c.Flush()
		}
		if err != nil {
			x.end() // the reader tells why
			return
		}
	}
}

func (x *wire) close() { x.end() }
