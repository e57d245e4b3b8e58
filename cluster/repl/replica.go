package repl

import (
	"cmp"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus/wire"
	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/journal"
)

// handshake is what a client says with REPLCONF before PSYNC.
type handshake struct {
	databases int    // 0 if not announced
	had       *int64 // the offset that PSYNC named in this node's history, or nil

	sess               *session.Session // the client that asked; nil in tests
	port               int
	ip                 string
	eof, psync2        bool
	rdbOnly            bool
	skipData, skipFunc bool
	valkey             bool  // it is a Valkey from 9.0 on, or reads the files of one
	ours               bool  // it is a Sextant
	rounds             bool  // it has announced roundsCapa
	dual               bool  // it can take a full sync by a side channel
	side               bool  // it is a side channel
	sideID             int64 // the session of the side channel that serves it; 0: none does
}

// maxHandshakes bounds how many clients' handshakes are remembered; the oldest is forgotten.
const maxHandshakes = 1024

// Replica is one connection that receives the stream. Two goroutines serve it: read takes its
// acknowledgements, run sends what comes before the stream, and of the stream what Ship does not; see ship.go.
type Replica struct {
	// Immutable.
	id       int64
	e        *primarySide
	conn     net.Conn
	wire     *wire.Socket // conn's; nil when it has none
	remoteIP string
	handshake
	prePsync bool            // came with SYNC: acknowledges nothing
	resumed  *journal.Cursor // a partial sync's; nil for a full one
	unsent   []byte
	arrived  int64 // Unix ms

	sendingSince atomic.Int64 // Unix ms; of what is being sent of a full sync; 0: nothing

	done  chan struct{}  // closed when it is dropped
	begin chan *transfer // capacity 1: its full sync begins
	goOn  chan struct{}  // capacity 1: run has the baton
	acked chan struct{}  // capacity 1: an acknowledgement came
	// joined is closed when a side channel's place has been handed over.
	joined chan struct{}

	sending journal.WriteGroup // of the non-blocking writes of the stream

	// Owned by whoever has the baton: the way into the connection, and the reading of cursor. run has it at first, and
	// has it when it closes cursor.
	baton baton
	sent  atomic.Int64 // the cursor's place; written by who has the baton, read by anyone
	stuck atomic.Bool  // the connection took no more when it was tried, or cannot be tried, or other things come first

	// offered is the end of the last write that has begun. The replica can receive those bytes before sent counts them.
	offered atomic.Int64

	// Guarded by e.mu.
	member    Member // who it says it is, in strict mode
	gone      bool
	progress  progress.State
	softSince int64
	cursor    *journal.Cursor // set once, before it is online; of a side channel nil again when the other one has taken over
	other     *Replica        // the other connection of a sync by two; nil: none yet

	hold     *journal.Hold // guarded by e.mu; nil unless the stream is kept for a reconnection
	noResume bool          // guarded by e.mu; the stream is not to be kept
	recalled bool          // guarded by e.mu; see recallLocked
	returned bool          // guarded by e.mu; it has been matched with an absentReplica
}

// name is the replica as log lines call it.
func (r *Replica) name() string {
	ip := r.ip
	if ip == "" {
		ip = r.remoteIP
	}
	if r.port == 0 {
		return ip + ":<unknown-replica-port>"
	}
	return ip + ":" + strconv.Itoa(r.port)
}

// address is what INFO and ROLE show.
func (r *Replica) address() string {
	if r.ip != "" {
		return r.ip
	}
	return r.remoteIP
}

// beneath is the connection that carries conn: with TLS, another.
func beneath(conn net.Conn) net.Conn {
	for {
		over, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn
		}
		conn = over.NetConn()
	}
}

// admit takes a connection over. start is what it is sent first; with a cursor it is online at
// once, else it waits for a full sync.
func (e *primarySide) admit(conn net.Conn, unread, unsent []byte, h handshake, prePsync bool, c *journal.Cursor, start string) *Replica {
	if t, ok := beneath(conn).(*net.TCPConn); ok && e.opts.Load().DisableTCPNoDelay {
		_ = t.SetNoDelay(false) // an optimisation: without it all is well too
	}
	conn, socket := wire.Own(conn)
	now := e.deps.Now()
	r := &Replica{
		e: e, conn: conn, handshake: h, prePsync: prePsync, unsent: append(append([]byte(nil), unsent...), start...),
		arrived: now, done: make(chan struct{}), begin: make(chan *transfer, 1), acked: make(chan struct{}, 1), joined: make(chan struct{}),
		goOn: make(chan struct{}, 1), wire: socket, cursor: c, resumed: c, progress: progress.Connect(now), remoteIP: hostOf(conn.RemoteAddr().String()),
	}
	r.baton.take()
	r.stuck.Store(c == nil)
	if c != nil {
		r.progress.Transferred(now)
		r.sent.Store(c.Pos())
	}
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		conn.Close()
		if c != nil {
			c.Close()
		}
		return r
	}
	e.joinLocked(r)
	if r.progress.Online() {
		r.progress.Loaded(e.Stream.Offset())
	}
	e.nextID++
	r.id = e.nextID
	e.replicas = append(e.replicas, r)
	r.updateHoldLocked()
	e.trackLocked(r)
	e.relistLocked()
	e.refreshGoodLocked()
	e.running.Add(2)
	e.mu.Unlock()
	rest := append([]byte(nil), unread...)
	go func() {
		defer e.running.Done()
		r.read(rest)
	}()
	go func() {
		defer e.running.Done()
		r.run()
	}()
	return r
}

// dropLocked ends a replica. REQUIRES: e.mu.
func (e *primarySide) dropLocked(r *Replica) {
	if r.gone {
		return
	}
	r.gone = true
	r.progress.Disconnect()
	r.leaveLocked()
	e.commits.RemoveReplica(r.id)
	for i := range e.replicas {
		if e.replicas[i] == r {
			e.replicas = append(e.replicas[:i:i], e.replicas[i+1:]...)
			break
		}
	}
	if len(e.replicas) == 0 {
		e.lonely = e.deps.Now()
	}
	e.relistLocked()
	e.refreshGoodLocked()
	close(r.done)
	r.conn.Close()
	if !r.progress.Fed() && r.cursor != nil {
		r.cursor.Close() // nobody uses it yet, and run may wait for its transfer long
	}
	if o := r.other; o != nil && r.progress.Stage != progress.SideChannelSent {
		e.dropLocked(o) // half a sync is none
	}
	if g := e.syncing; g != nil && g.useless() {
		g.cancel(errNobody) // it may be far from its next Write
	}
}

// lost is dropLocked for an end that came from outside.
func (e *primarySide) lost(r *Replica) {
	e.mu.Lock()
	told := r.gone || e.dropIfCursorLostLocked(r)
	e.dropLocked(r)
	e.mu.Unlock()
	switch {
	case told:
	case r.side:
		e.emit(EvReplicaLost, "Replica %s rdb channel disconnected.", r.name())
	default:
		e.emit(EvReplicaLost, "Connection with replica %s lost.", r.name())
	}
}

// dropAll ends all replicas: they have to ask again.
func (e *primarySide) dropAll(why string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.replicas) > 0 {
		r := e.replicas[0]
		if why != "" {
			e.emit(EvReplicaDropped, "Disconnecting replica %s: %s", r.name(), why)
		}
		e.abortLocked(r, cmp.Or(why, "replication is stopping"))
	}
}

// said takes one request and reports whether to go on listening. On this connection nothing is
// ever answered, so whoever asks for an answer is no replica and is sent away.
func (r *Replica) said(args [][]byte) bool {
	e := r.e
	if len(args) == 0 { // a newline says: I am loading, be patient
		e.mu.Lock()
		r.progress.Heard(e.deps.Now())
		e.mu.Unlock()
		return true
	}
	if len(args) == 3 && command.Is(args[0], "REPLCONF") && string(args[1]) == identity {
		m, ok := parseMember(string(args[2]))
		e.mu.Lock()
		r.member = m
		e.trackLocked(r)
		e.dropReplacedLocked(r)
		e.mu.Unlock()
		return ok
	}
	if len(args) < 3 || !command.Is(args[0], "REPLCONF") || !command.Is(args[1], "ACK") {
		if len(args) > 1 && command.Is(args[0], "REPLCONF") && command.Is(args[1], "GETACK") {
			return true
		}
		e.warn(EvReplicaDropped, "Replica generated a reply to command '%s', disconnecting it: %s", e.disp.CommandName(args), r.name())
		return false
	}
	ack, ok := parseAck(args)
	if !ok {
		return true
	}
	e.mu.Lock()
	r.progress.Ack(ack.applied, ack.synced, ack.diverged, e.deps.Now())
	r.progress.Receipt(ack.received, ack.promised)
	if r.hold != nil {
		r.hold.Ack(r.progress.Applied)
	}
	loaded := r.progress.Stage == progress.StreamBesideLoad
	if loaded {
		r.progress.Transferred(e.deps.Now())
		r.progress.Loaded(e.Stream.Offset())
	}
	e.refreshGoodLocked()
	e.trackLocked(r)
	e.mu.Unlock()
	if loaded {
		e.emit(EvReplicaOnline, "Synchronization with replica %s succeeded", r.name())
	}
	select {
	case r.acked <- struct{}{}:
	default:
	}
	return true
}

// run sends: what the event loop had not sent, the full sync if there is to be one, then the
// stream for ever.
func (r *Replica) run() {
	defer func() {
		r.e.lost(r)
		r.e.mu.Lock()
		c := r.cursor
		r.e.mu.Unlock()
		if c != nil {
			c.Close()
		}
	}()
	if len(r.unsent) > 0 && r.send(r.unsent) != nil {
		return
	}
	r.unsent = nil
	if (r.resumed != nil || r.fullSync()) && r.sendRounds() {
		r.follow()
	}
}

// send sends what is not of the stream.
func (r *Replica) send(p []byte) error {
	n, err := r.conn.Write(p)
	r.e.Counters.OutputBytes.Add(int64(n))
	return err
}

// keepAlive is how often a waiting replica is sent a newline.
const keepAlive = time.Second

// fullSync waits for the transfer and sends it. It reports false when the replica is gone or wanted the RDB only.
func (r *Replica) fullSync() bool {
	newline := time.NewTicker(keepAlive)
	defer newline.Stop()
	var t *transfer
	for t == nil {
		select {
		case t = <-r.begin:
		case <-newline.C:
			if r.send([]byte{'\n'}) != nil {
				return false
			}
		case <-r.done:
			return false
		}
	}
	if t.send(r, newline.C) != nil {
		return false
	}
	e := r.e
	if r.side {
		r.keepPlace()
		return false
	}
	if r.rdbOnly {
		e.emit(EvFullSync, "RDB transfer completed, rdb only replica (%s) should be disconnected asap", r.name())
		return false
	}
	e.mu.Lock()
	r.progress.Transferred(e.deps.Now())
	r.sent.Store(r.cursor.Pos())
	r.updateHoldLocked()
	e.trackLocked(r)
	e.relistLocked()
	e.mu.Unlock()
	e.emit(EvReplicaOnline, "Synchronization with replica %s succeeded", r.name())
	if t.marked || r.rounds {
		// It looks for the end mark at the end of what it reads, so nothing may follow the mark
		// until it says that it has seen it. The rounds must cover the writes during the load.
		select {
		case <-r.acked:
		case <-r.done:
			return false
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	r.progress.Loaded(e.Stream.Offset())
	e.trackLocked(r)
	return true
}

// hostOf is an address without its port.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
