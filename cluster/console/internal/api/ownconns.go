package api

import (
	"net"
	"sync"
	"time"
)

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
