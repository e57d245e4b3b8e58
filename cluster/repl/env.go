package repl

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
)

// env is what the Engine and both of its sides share: the node's services, the journal and the lifetime. It has no lock.
type env struct {
	Stream   *journal.Stream // immutable
	Counters *Counters       // immutable

	deps    Deps            // immutable after Start. Now is monotonic: the wall clock at New, plus the time since
	wall    func() int64    // immutable: the caller's Deps.Now
	disp    Dispatcher      // immutable after Start
	storage Storage         // immutable
	disk    disk.FS         // immutable after Start
	commits *commit.Tracker // immutable
	opts    atomic.Pointer[Options]

	replica    roleView    // immutable
	data       dataState   // only replicaSide and the Engine change it
	pauseSyncs atomic.Bool // see PauseSyncs
	peers      peerModes

	quit    chan struct{} // closed by Close
	running sync.WaitGroup

	// lifetime ends at Close. It bounds the loads that outlast their link.
	lifetime context.Context
	cancel   context.CancelFunc
}

func (e *env) spawn(f func()) {
	e.running.Add(1)
	go func() {
		defer e.running.Done()
		f()
	}()
}

func (e *env) randomHex() (string, error) {
	var b [20]byte
	if _, err := io.ReadFull(e.deps.Rand, b[:]); err != nil {
		return "", fmt.Errorf("generating a replication ID: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// newID returns a new replication ID. It panics if the source of randomness fails.
func (e *env) newID() string {
	id, err := e.randomHex()
	if err != nil {
		panic(err)
	}
	return id
}

// ensureBacklog creates the backlog if there is none. A primary without a backlog does not advance its offset on
// writes, so its old replication ID and offset no longer identify its data. It therefore takes a new ID.
func (e *env) ensureBacklog() {
	if active, _, _, _ := e.Stream.Backlog(); active {
		return
	}
	id := ""
	if !e.replica.Load() {
		id = e.newID()
	}
	if e.Stream.EnableBacklog(id) {
		h, _ := e.Stream.History()
		e.emit(EvBacklog, "Replication backlog created, my new replication IDs are '%s' and '%s'", h.ID, h.ID2)
	}
}

// dial connects within timeout, which starts after the lookup of a host name.
func (e *env) dial(ctx context.Context, host string, port int, timeout time.Duration) (net.Conn, error) {
	o := e.opts.Load()
	addr := net.JoinHostPort(host, strconv.Itoa(port))
	if e.deps.Dial != nil {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return e.deps.Dial(ctx, addr, o.BindSource)
	}
	primary := peers.Endpoint{Addr: addr}
	if net.ParseIP(o.BindSource) != nil { // replication ignores a source that is not an IP address
		primary.SourceAddr = o.BindSource
	}
	if e.deps.TLS != nil {
		primary.TLS = e.deps.TLS()
	}
	conn, err := primary.ConnectWithin(ctx, timeout)
	if handshake, failed := errors.AsType[*peers.HandshakeError](err); failed {
		return nil, fmt.Errorf("TLS handshake: %w", handshake.Err)
	}
	return conn, err
}
