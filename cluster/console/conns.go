package console

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// maxConns keeps HTTP clients from using up the node's reserved file descriptors.
const maxConns = 32

// connLimit closes the least recently used connection when there are too many. Refusing new ones instead
// would let idle connections block health probes.
type connLimit struct {
	mu   sync.Mutex
	open []net.Conn // guarded by mu; least recently used first
}

func (l *connLimit) track(c net.Conn, state http.ConnState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.open, c); i >= 0 {
		l.open = slices.Delete(l.open, i, i+1)
	} else if state != http.StateNew {
		return // already evicted
	}
	if state != http.StateClosed {
		l.open = append(l.open, c)
	}
	if len(l.open) > maxConns {
		_ = l.open[0].Close()
		l.open = slices.Delete(l.open, 0, 1)
	}
}
