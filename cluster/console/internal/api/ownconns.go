package api

import (
	"context"
	"net"
	"sync"
	"time"
)

// The names of the console's connections, by which every node and every console can recognize them.
const (
	actionClientName = "sextant-console"          // for what a user has asked for
	pollClientName   = actionClientName + "-poll" // for what a page repeats by itself
)

// IsClientName reports whether a client's name is that of a console's connection.
func IsClientName(name string) bool { return name == actionClientName || name == pollClientName }

type pollingKey struct{}

// polling marks the connections that are opened under the returned context as a page's periodic requests.
func polling(ctx context.Context) context.Context { return context.WithValue(ctx, pollingKey{}, true) }

func clientName(ctx context.Context) string {
	if ctx.Value(pollingKey{}) != nil {
		return pollClientName
	}
	return actionClientName
}

// ownConnGrace is how long a closed connection stays listed, because its lines of MONITOR may still be on their way.
const ownConnGrace = 5 * time.Second

// ownConns lists the addresses from which the console is connected, so that its pages can omit its own traffic.
type ownConns struct {
	mu    sync.Mutex
	addrs map[string]int // guarded by mu
}

// track lists c until it is closed. The clients of a Unix socket have no addresses of their own.
func (o *ownConns) track(c net.Conn) net.Conn {
	addr := c.LocalAddr().String()
	o.count(addr, 1)
	return releasingConn{c, sync.OnceFunc(func() { time.AfterFunc(ownConnGrace, func() { o.count(addr, -1) }) })}
}

func (o *ownConns) count(addr string, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.addrs == nil {
		o.addrs = map[string]int{}
	}
	o.addrs[addr] += n
	if o.addrs[addr] == 0 {
		delete(o.addrs, addr)
	}
}

func (o *ownConns) has(addr string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.addrs[addr] > 0
}
