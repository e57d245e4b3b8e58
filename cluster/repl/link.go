package repl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus/wire"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

const (
	retryFirst = 100 * time.Millisecond
	retryMost  = time.Second // Redis tries once a second

	// readBytes is what is read at once; the buffer is larger only while a longer unit is in it.
	readBytes = 256 << 10
	// applyBatch bounds how many commands are applied in one journal batch: what a cut waits
	// for at most.
	applyBatch = 1024

	ackPeriod = time.Second
)

// link is our connection to one primary, over all reconnects. The goroutine of run owns
// everything without a comment.
type link struct {
	remoteIP atomic.Pointer[string] // of the last connection

	// Immutable.
	e       *replicaSide
	host    string
	port    int
	ctx     context.Context
	cancel  context.CancelFunc
	done    chan struct{} // closed when run has returned
	ackSoon chan struct{} // capacity 1: see askAck
	// onFailure is applyFailed, bound once so that passing it does not allocate.
	onFailure func(argv [][]byte, err error)

	// Any goroutine.
	stopped atomic.Bool
	state   atomic.Pointer[progress.Link] // written by update
	crowded atomic.Bool                   // the primary has refused a connection because of its clients; see greet
	lastIO  atomic.Int64                  // Unix ms of the last byte
	size    atomic.Int64                  // of the RDB being received; 0 when it ends with a mark
	read    atomic.Int64
	stash   atomic.Pointer[stash]  // what is kept of the stream while a data set is loaded; nil: nothing
	failure atomic.Pointer[string] // why the last attempt failed; nil after one that streamed
	said    atomic.Pointer[Member] // who we have called ourselves since we stream; cluster mode only

	resigned atomic.Bool // any goroutine: the node has acknowledged no data since resign

	// interrupt ends the current wait for the network. It is nil during a full sync, and while commands are applied.
	interrupt atomic.Pointer[func()]
	watchdog  progress.Watchdog // owned by the engine's cron

	inexact inexactState // any goroutine
	acks    ackState     // any goroutine

	sess  *session.Session // stands for the link in CLIENT LIST; immutable
	since atomic.Int64     // Unix ms of the last connection attempt

	// out orders writes to conn. It is taken before connMu, which is never held during a write.
	out struct {
		sync.Mutex
		wire   *wire.Socket // conn's, or nil
		unsent []byte       // while out is unlocked, at most one acknowledgement
	}

	connMu sync.Mutex
	conn   net.Conn // guarded by connMu
	side   net.Conn // guarded by connMu; see dualSync

	argv    [][]byte
	ahead   ahead
	db      int            // database selected after the last whole unit
	passing []journal.Span // of the unit being received, what is not for the append-only file
	applied []byte         // while a command is applied, what was not appended yet, up to its end; nil once appendApplied has
	last    journal.Span   // where in applied that command is
	inMulti bool
	multiDB int // database at the end of the open transaction

	rounds      bool  // the primary has accepted roundsCapa
	missingDB   bool  // the stream has selected a database that this node lacks
	wasParallel bool  // the last batch was applied in parallel
	hasRecord   bool  // a migration record has been applied; see streamAwaited
	eagerUntil  int64 // see expectsGetack; compared with lastIO
	batchStart  int64 // offset before the commands being applied
	repair      repairBackoff
}

// newLink returns a node's first link, which reports that it is connecting even before it runs.
func newLink(e *replicaSide, host string, port int) *link {
	return newLinkIn(e, host, port, progress.Link{Step: progress.Connecting})
}

func newLinkIn(e *replicaSide, host string, port int, state progress.Link) *link {
	l := &link{e: e, host: host, port: port, done: make(chan struct{}), ackSoon: make(chan struct{}, 1)}
	l.onFailure = l.applyFailed
	l.sess = session.New(0, nil, session.Primary)
	l.state.Store(&state)
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// stop makes run end soon: at most the command being applied is finished, or the writes that were acknowledged ahead, or the load of a
// file that refills empty memory.
func (l *link) stop() {
	l.stopped.Store(true)
	l.cancel()
	l.hangUp()
	l.closeSide()
}

// hangUp ends the connection, if there is one.
func (l *link) hangUp() {
	l.connMu.Lock()
	defer l.connMu.Unlock()
	if l.conn != nil {
		l.conn.Close()
	}
}

// status may be called from any goroutine.
func (l *link) status() progress.Link { return *l.state.Load() }

// update publishes a transition. Only the goroutine of run calls it.
func (l *link) update(change func(*progress.Link)) {
	s := l.status()
	change(&s)
	l.state.Store(&s)
}

// run keeps the link up until stop. prev, if not nil, is the end of the link before this one.
func (l *link) run(prev <-chan struct{}) {
	defer close(l.done)
	defer l.inexact.scan.Wait()
	if prev != nil {
		<-prev
	}
	e := l.e
	e.awaitUnsuspended(l.ctx.Done())
	wait := retryFirst
	for verb := "Connecting"; !l.stopped.Load(); verb = "Reconnecting" {
		e.emit(EvLink, "%s to MASTER %s:%d", verb, l.host, l.port)
		e.Counters.LinkAttempts.Inc()
		err := l.attempt()
		was := l.status().Step
		wasUp := was == progress.Streaming
		l.update(func(s *progress.Link) { s.Disconnect(e.deps.Now()) })
		if l.stopped.Load() {
			return
		}
		if wasUp {
			l.failure.Store(nil)
			e.emit(EvLinkDown, "Connection with master lost.")
			e.emit(EvLinkDown, "Caching the disconnected master state.")
			wait = retryFirst
			if errors.Is(err, errMasterTimeout) {
				e.warn(EvLinkError, "%v", err)
			}
			continue // at once: the primary's backlog may be moving on
		}
		why, _, _ := strings.Cut(err.Error(), ", with args") // an unknown AUTH command is quoted with its password
		l.failure.Store(&why)
		if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
			if was == progress.Transferring {
				e.warn(EvLinkError, "Timeout receiving bulk data from MASTER... If the problem persists try to set the 'repl-timeout' parameter in redis.conf to a larger value.")
			} else {
				e.warn(EvLinkError, "%v", errConnectTimeout)
			}
		}
		e.warn(EvLinkError, "%v", err)
		pause := wait
		if was == progress.Transferring && e.data.get().diverged != nil && !l.repair.requested { // the primary offers nothing but a full sync
			pause = max(pause, l.repair.remaining(e.deps.Now()))
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-l.ctx.Done():
			t.Stop()
			return
		}
		wait = min(2*wait, retryMost)
	}
}

var errConnectTimeout = errors.New("Timeout connecting to the MASTER...")

var errMasterTimeout = errors.New("MASTER timeout: no data nor PING received...")

// errStream ends a link whose stream cannot be understood.
var errStream = errors.New("the replication stream is corrupt")

// timedConn keeps the deadline of reads and the time of the last byte up to date, and counts. One goroutine reads.
type timedConn struct {
	net.Conn
	l       *link
	until   time.Time // the deadline that is set
	timeout time.Duration
}

// deadlineStep is how much later than asked for a read may time out: setting a deadline costs about as much as reading.
const deadlineStep = time.Second

func (c *timedConn) Read(p []byte) (n int, err error) {
	timeout := c.l.e.opts.Load().Timeout
	if now := time.Now(); timeout != c.timeout || c.until.Sub(now) < timeout {
		c.timeout, c.until = timeout, now.Add(timeout+min(deadlineStep, timeout/4))
		if err := c.SetReadDeadline(c.until); err != nil {
			return 0, err
		}
	}
	n, err = c.Conn.Read(p)
	if n > 0 {
		c.l.lastIO.Store(c.l.e.deps.Now())
		c.l.e.Counters.InputBytes.Add(int64(n))
	}
	return n, err
}

// attempt is one connection from its making to its end. It always returns an error.
func (l *link) attempt() error {
	e := l.e
	if err := l.settle(); err != nil { // of a stream that has failed
		return err
	}
	o := e.opts.Load()
	l.update((*progress.Link).Connect)
	l.lastIO.Store(e.deps.Now())
	l.since.Store(l.lastIO.Load())
	ctx, cancel := context.WithCancel(l.ctx)
	l.interrupt.Store(new(func() {
		cancel()
		l.hangUp()
	}))
	defer l.interrupt.Store(nil)
	raw, err := e.dial(ctx, l.host, l.port, o.Timeout)
	cancel()
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			return errConnectTimeout
		}
		return fmt.Errorf("Error condition on socket for SYNC: %w", err)
	}
	raw, socket := wire.Own(raw)
	conn := &timedConn{Conn: raw, l: l}
	l.remoteIP.Store(new(hostOf(raw.RemoteAddr().String())))
	l.attach(raw)
	ended := make(chan struct{})
	var acks sync.WaitGroup
	acks.Add(1)
	go func() {
		defer acks.Done()
		l.runAcks(o, ended)
	}()
	defer func() {
		close(ended)
		raw.Close()
		acks.Wait()
		l.attach(nil)
	}()
	if l.stopped.Load() {
		return l.ctx.Err()
	}
	e.emit(EvLink, "MASTER <-> REPLICA sync started")
	l.update((*progress.Link).Greet)
	in := bufio.NewReaderSize(conn, 64<<10)
	if err := l.handshake(in, o); err != nil {
		return err
	}
	l.interrupt.Store(nil)
	from, rest, err := l.psync(in, conn)
	if err != nil {
		return err
	}
	defer l.stash.Store(nil)
	if l.mustResign() {
		e.warn(EvLink, "Leaving the in-sync set until the AOF rewrite ends, because appendfsync is always and the AOF has no base")
		if err := l.resign(); err != nil {
			return fmt.Errorf("leaving the in-sync set: %w", err)
		}
	}
	return l.stream(l.beginStream(from, rest), socket)
}

// greet sends the first request of a connection. A primary that is full of clients still accepts one that begins with REPLCONF.
func (l *link) greet(send func([]byte) error, in *bufio.Reader) (string, error) {
	if l.crowded.Load() {
		return ask(send, in, "REPLCONF")
	}
	reply, err := ask(send, in, "PING")
	l.crowded.Store(hasAnyPrefix(reply, "-ERR max number of clients"))
	return reply, err
}

// introduceExtra is introduce for a further connection to the primary.
func (l *link) introduceExtra(send func([]byte) error, in *bufio.Reader, o *Options) error {
	if _, err := l.greet(send, in); err != nil {
		return err
	}
	return l.introduce(send, in, o)
}

// handshake says who we are and what we understand.
func (l *link) handshake(in *bufio.Reader, o *Options) error {
	e := l.e
	reply, err := l.greet(l.send, in)
	if err != nil {
		return err
	}
	needsTicket := e.deps.Login != nil && hasAnyPrefix(reply, "-DENIED")
	// One that cannot save its data set needs its replicas more than ever.
	if reply[0] != '+' && !needsTicket && !hasAnyPrefix(reply, "-NOAUTH", "-NOPERM", "-MISCONF", "-ERR operation not permitted") {
		return fmt.Errorf("Error reply to PING from master: '%s'", reply)
	}
	e.emit(EvLink, "Master replied to PING, replication can continue...")
	if err := l.introduce(l.send, in, o); err != nil {
		return err
	}
	tell := [][]string{{"REPLCONF", "listening-port", strconv.Itoa(o.announcedPort())}}
	if o.AnnounceIP != "" {
		tell = append(tell, []string{"REPLCONF", "ip-address", o.AnnounceIP})
	}
	capa := []string{"REPLCONF", "capa", "eof", "capa", "psync2", "capa", oursCapa, "capa", roundsCapa, "capa", databasesCapa + strconv.Itoa(e.databases())}
	if o.DualChannel {
		capa = append(capa, "capa", "dual-channel")
	}
	tell = append(tell, capa, []string{"REPLCONF", "version", rdb.ReadsValkey})
	l.rounds = false
	for _, words := range tell {
		if reply, err = ask(l.send, in, words...); err != nil {
			return err
		}
		l.rounds = l.rounds || reply == "+"+roundsReply
		if reply[0] == '-' { // an old primary can do without
			e.emit(EvLink, "(Non critical) Master does not understand REPLCONF %s: %s", words[1], reply)
		}
	}
	return nil
}

// credentials returns the login for one connection to the primary.
func (l *link) credentials(o *Options) peers.Credentials {
	if m := l.e.member.Load(); m != nil && l.e.deps.Login != nil {
		if user, password := l.e.deps.Login(l.ctx, m.Node); password != "" {
			return peers.Credentials{User: user, Password: password}
		}
	}
	return peers.Credentials{User: o.MasterUser, Password: o.MasterAuth}
}

// introduce says who we are and, in a cluster, whom we expect. send writes to the connection that in reads.
func (l *link) introduce(send func([]byte) error, in *bufio.Reader, o *Options) error {
	if login := l.credentials(o); login.Password != "" {
		reply, err := ask(send, in, login.Command()...)
		if err != nil {
			return err
		}
		needless := o.AuthOptional && reply == "-"+string(resp.ErrNoPassword)
		if reply[0] == '-' && !needless {
			return fmt.Errorf("Unable to AUTH to MASTER: %s", reply)
		}
	}
	if m := l.e.member.Load(); m != nil {
		reply, err := ask(send, in, "REPLCONF", memberOption, m.String())
		if err != nil {
			return err
		}
		if reply[0] == '-' {
			return fmt.Errorf("The primary failed the cluster identity check, not synchronizing: %s", reply)
		}
	}
	return nil
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(s, p) {
			return true
		}
	}
	return false
}

// ask sends one request and reads its one-line reply, which is not empty.
func ask(send func([]byte) error, in *bufio.Reader, words ...string) (string, error) {
	if err := send(resp.AppendCommandStrings(nil, words...)); err != nil {
		return "", fmt.Errorf("Sending command to master in replication handshake: -Writing to master: %w", err)
	}
	reply, err := readLine(in)
	if err == nil && reply == "" {
		err = errors.New("an empty line")
	}
	if err != nil {
		return "", fmt.Errorf("Master did not respond to command during SYNC handshake: %w", err)
	}
	return reply, nil
}

func (l *link) send(p []byte) error {
	l.out.Lock()
	defer l.out.Unlock()
	l.out.unsent = append(l.out.unsent, p...)
	return l.flush()
}

// tryFlush writes what the socket takes without blocking, and reports whether that was everything. REQUIRES: out.
func (l *link) tryFlush() bool {
	if l.out.wire != nil {
		n, _ := l.out.wire.TryWrite(l.out.unsent) // flush reports a failed connection
		l.out.unsent = slices.Delete(l.out.unsent, 0, n)
	}
	return len(l.out.unsent) == 0
}

// flush writes all unsent bytes. A timeout closes the connection: it may have cut a request short, and the reader would not
// notice it. REQUIRES: out.
func (l *link) flush() error {
	if l.tryFlush() {
		return nil
	}
	p := l.out.unsent
	l.out.unsent = p[:0]
	l.connMu.Lock()
	conn := l.conn
	l.connMu.Unlock()
	if conn == nil {
		return net.ErrClosed
	}
	if err := conn.SetWriteDeadline(time.Now().Add(l.e.opts.Load().Timeout)); err != nil {
		return err
	}
	_, err := conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		conn.Close()
	}
	return err
}

// attach makes conn, which may be nil, the current connection.
func (l *link) attach(conn net.Conn) {
	l.out.Lock()
	defer l.out.Unlock()
	l.out.wire, _ = conn.(*wire.Socket)
	l.out.unsent = nil
	l.connMu.Lock()
	defer l.connMu.Unlock()
	l.conn = conn
}

// readLine reads up to a line end; a line is shorter than the reader's buffer.
func readLine(in *bufio.Reader) (string, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return "", err
	}
	return strings.TrimRight(string(line), "\r\n"), nil
}

// replyLine is readLine that skips the newlines a primary sends to keep us waiting.
func replyLine(in *bufio.Reader) (string, error) {
	for {
		line, err := readLine(in)
		if line != "" || err != nil {
			return line, err
		}
	}
}

// psync asks on conn, which in reads, to go on from where we are, and does what the primary answers. After it the
// stream's offset is where what follows begins: rest, which was read of that already, and what from has.
func (l *link) psync(in *bufio.Reader, conn io.Reader) (from io.Reader, rest []byte, err error) {
	e := l.e
	h, offset := e.Stream.History()
	valid := e.data.get().valid
	id, asked := "?", int64(-1)
	if l.repair.requested = l.repairDue(); l.repair.requested {
		valid = false
		e.emit(EvLink, "Requesting a full sync, because the data differs from the primary's")
	} else if valid {
		id, asked = h.ID, offset+1
		e.emit(EvLink, "Trying a partial resynchronization (request %s:%d).", id, asked)
	} else {
		e.emit(EvLink, "Partial resynchronization not possible (no cached master)")
	}
	words := []string{"PSYNC", id, strconv.FormatInt(asked, 10)}
	handsOver := e.currentLink() == l && e.handover.inProgress()
	if handsOver {
		words = append(words, "FAILOVER")
	}
	if err := l.send(resp.AppendCommandStrings(nil, words...)); err != nil {
		if handsOver {
			e.handover.abort("Write error to failover target")
		}
		return nil, nil, fmt.Errorf("Unable to send PSYNC to master: %w", err)
	}
	reply, err := replyLine(in)
	word, args, _ := strings.Cut(reply, " ")
	if handsOver {
		if word == "+FULLRESYNC" || word == "+CONTINUE" || word == "+"+dualSyncReply {
			e.handover.succeed()
		} else {
			e.handover.abort("Failover target rejected psync request")
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("Master did not reply to PSYNC, will try later: %w", err)
	}
	answeredAt := e.deps.Now()
	loaded := func(s *progress.Link) { s.SnapshotLoaded(answeredAt) }
	switch {
	case word == "+FULLRESYNC":
		newID, text, _ := strings.Cut(args, " ")
		newOffset, err := strconv.ParseInt(text, 10, 64)
		if err != nil || len(newID) != len(journal.NoID) || newOffset < 0 {
			return nil, nil, errors.New("Master replied with wrong +FULLRESYNC syntax.")
		}
		e.emit(EvLink, "Full resync from master: %s:%d", newID, newOffset)
		if rest, err = l.fullSync(in, newID, newOffset); err == nil {
			l.update(loaded)
		}
		return conn, rest, err
	case word == "+"+dualSyncReply:
		if from, err = l.dualSync(in, conn); err == nil {
			l.update(loaded)
		}
		return from, nil, err
	case word == "+CONTINUE" && valid:
		e.emit(EvLink, "Successful partial resynchronization with master.")
		newID := strings.TrimSpace(args)
		if len(newID) == len(journal.NoID) && newID != h.ID {
			e.emit(EvLink, "Master replication ID changed to %s", newID)
			e.downstream.dropAll("the replication ID changed")
			e.storage.Exclusive(func() { e.Stream.ForkHistory(newID, true) })
		}
		e.Stream.EnableBacklog("")
		db, _ := e.Stream.Selected()
		l.resetApplier(db)
		l.noteResume()
		e.emit(EvLinkUp, "MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.")
		return conn, buffered(in), nil
	case word == "" || hasAnyPrefix(reply, "-NOMASTERLINK", "-LOADING"):
		return nil, nil, fmt.Errorf("Master is currently unable to PSYNC but should be in the future: %s", reply)
	case word[0] != '-':
		return nil, nil, fmt.Errorf("Unexpected reply to PSYNC from master: %s", reply)
	}
	return nil, nil, fmt.Errorf("Master does not support PSYNC or is in error state (reply: %s)", reply)
}

// buffered takes what in has read and not given out.
func buffered(in *bufio.Reader) []byte {
	p, _ := in.Peek(in.Buffered()) // cannot fail: it asks for what is there
	return append([]byte(nil), p...)
}

// runAcks tells the primary once a second, and when asked, how far we are; while a full sync
// is taken in, a newline says that we live. announced are the options of this connection's handshake.
func (l *link) runAcks(announced *Options, ended <-chan struct{}) {
	t := time.NewTimer(coalesce.Next(ackPeriod))
	defer t.Stop()
	for {
		asked := false
		select {
		case <-t.C:
			t.Reset(coalesce.Next(ackPeriod))
		case <-l.ackSoon:
			asked = true
		case <-ended:
			return
		}
		var err error
		switch l.status().Step {
		case progress.Streaming:
			// A primary learns the replica's address only in a handshake. A full sync is allowed to finish first.
			if !asked && (l.e.awaitsRepair() && l.repairDue() || !l.e.opts.Load().sameAddress(announced)) {
				l.hangUp()
				return
			}
			err = l.sendAck()
		case progress.Transferring:
			if !asked {
				err = l.send([]byte{'\n'})
			}
		}
		if err != nil {
			return // the reader sees the same connection fail
		}
	}
}

// ackBytes is how much a replica applies before it acknowledges unasked. Its primary keeps unacknowledged bytes in memory.
const ackBytes = 512 << 10

// stream applies what the primary sends until the connection ends. buf[kept:next] was applied
// but belongs to a transaction that has not ended, buf[next:end] is not applied.
func (l *link) stream(conn io.Reader, socket *wire.Socket) error {
	e := l.e
	in, err := newReadAhead(l, conn, socket)
	if err != nil {
		return err
	}
	defer in.close()
	e.reopenMarker()
	l.said.Store(nil)
	l.acks.requested.Store(e.Stream.Offset())
	l.acks.received.Store(e.Stream.Offset())
	l.acks.synced.Store(-1)
	l.update((*progress.Link).Stream)
	l.askAck()

	buf := make([]byte, readBytes)
	kept, next, end := 0, 0, 0
	var p resp.Parser
	unacked := 0
	hangUp := l.hangUp
	for {
		for more := end > 0; more; {
			if e.promised() == 0 { // otherwise a pause would delay a failover
				e.unapplied.Store(int64(end - kept))
				e.disp.AwaitUnpaused(l.ctx.Done())
				e.unapplied.Store(0)
			}
			if l.mustEnd() {
				return l.ctx.Err()
			}
			var err error
			in.beginBatch()
			kept, next, more, err = l.apply(&p, buf[:end], kept, next)
			in.endBatch()
			if err != nil {
				return err
			}
		}
		if e.acksEachRead() {
			if err := l.sendAck(); err != nil && e.promised() == 0 { // otherwise the read fails after the promised bytes
				return err
			}
		} else if unacked >= ackBytes {
			unacked = 0
			l.askAck()
		}
		if kept == end {
			kept, next, end = 0, 0, 0
			if len(buf) > 4*readBytes {
				buf = make([]byte, readBytes)
			}
		}
		if len(buf)-end < readBytes/4 {
			room := end - kept + readBytes/2
			if need := next - kept + p.Need(); need > len(buf) {
				// An announced length is believed only as far as bytes have arrived.
				room = max(room, min(need, 2*len(buf)))
			}
			if room > len(buf) {
				grown := make([]byte, max(room, min(2*len(buf), len(buf)+64<<20)))
				copy(grown, buf[kept:end])
				buf = grown
			} else {
				copy(buf, buf[kept:end])
			}
			next, end, kept = next-kept, end-kept, 0
		}
		l.interrupt.Store(&hangUp)
		n, err := in.Read(buf[end:])
		l.interrupt.Store(nil)
		end += n
		unacked += n
		if err != nil && n == 0 {
			var timeout net.Error
			if errors.As(err, &timeout) && timeout.Timeout() {
				return errMasterTimeout
			}
			return err
		}
	}
}

var streamLimits = resp.Limits{MaxBulk: 1 << 40} // the primary's own limit has been obeyed there

// ahead is the commands that come next, parsed together, so that the Applier can be told of them.
type ahead struct {
	calls [][][]byte
	sizes []int
	args  [][]byte // what calls are sub-slices of
}

// look parses the next commands of buf, at most store.WarmAhead, and returns how many. It stops at one that is not whole or unusual:
// that is for a Parser.
func (a *ahead) look(buf []byte) int {
	a.calls, a.sizes, a.args = a.calls[:0], a.sizes[:0], a.args[:0]
	for range store.WarmAhead {
		from := len(a.args)
		args, size := resp.Whole(buf, a.args, streamLimits)
		if size == 0 {
			break
		}
		a.args, buf = args, buf[size:]
		a.calls, a.sizes = append(a.calls, args[from:len(args):len(args)]), append(a.sizes, size)
	}
	return len(a.calls)
}

// apply applies some of the whole commands of buf[next:] and appends the whole units to our
// stream. more: there may be another one. Where clients write here too, and a tap receives that (replica-read-only no,
// appendonly yes), each unit is appended before its stripes are let go, or a client's change of the same key could come before it.
func (l *link) apply(p *resp.Parser, buf []byte, kept, next int) (newKept, newNext int, more bool, err error) {
	e := l.e
	unit := kept // end of the last whole unit
	askAck, resumed := false, l.inMulti
	e.Stream.BeginApply()
	l.batchStart = e.Stream.Offset()
	var ran func()
	if !e.opts.Load().ReadOnly && e.Stream.Tapped() {
		ran = l.appendApplied
	}
	if ran == nil && kept == next && !l.missingDB {
		if n := l.applyParallel(buf[next:]); n > 0 {
			p.Reset()
			l.wasParallel = true
			e.Stream.EndApply()
			e.downstream.Ship()
			return next + n, next + n, true, nil
		}
	}
	known := 0 // of l.ahead, those that come next
	batch := applyBatch
	if l.wasParallel { // one command such as GETACK may have ended that run
		batch, l.wasParallel = store.WarmAhead, false
	}
	for i := range batch {
		if i%store.WarmAhead == 0 {
			if known = l.ahead.look(buf[next:]); known > 0 {
				p.Reset() // it may have begun with the first of them
				e.deps.Apply.Ahead(l.ahead.calls)
			}
		}
		var args [][]byte
		var n int
		var bad resp.Error
		if known > 0 {
			at := len(l.ahead.calls) - known
			args, n = l.ahead.calls[at], l.ahead.sizes[at]
			known--
		} else if args, n, bad = p.Next(buf[next:], l.argv, streamLimits); n > 0 {
			l.argv = args
		}
		if bad != "" || n > 0 && len(args) > 0 && buf[next] != '*' {
			e.Stream.EndApply()
			e.mu.Lock()
			e.data.breakStream()
			e.mu.Unlock()
			if bad == "" {
				bad = "inline protocol in the stream"
			}
			e.warn(EvLinkError, "Protocol error (%s) from master. Closing the master connection and discarding the cached master.", string(bad))
			return 0, 0, false, errStream
		}
		if n == 0 {
			more = false
			break
		}
		more = true
		if l.takesMarker(args) {
			l.relayMarker(buf[kept:next], buf[next:next+n], args)
			kept, askAck = next+n, true
		} else if len(args) > 0 {
			l.last, l.applied = journal.Span{From: next - kept, To: next + n - kept}, buf[kept:next+n]
			ack, lasting := l.command(args, ran)
			askAck = ack || askAck
			if l.applied == nil {
				kept = next + n
			} else if !lasting {
				l.passing = append(l.passing, l.last)
			}
			l.applied = nil
		}
		next += n
		if !l.inMulti {
			unit = next
		}
		if l.stopped.Load() || resumed && !l.inMulti { // applyParallel can start only between units
			break
		}
	}
	e.deps.Apply.Ahead(nil)
	if unit > kept {
		l.append(buf[kept:unit])
	}
	e.Stream.EndApply()
	e.downstream.Ship()
	if askAck {
		l.answerGetack()
	}
	if askAck || l.hasRecord || l.expectsGetack() {
		l.hasRecord = l.hasRecord && l.inMulti // an open transaction is appended later
		e.streamAwaited()
	}
	return unit, next, more, nil
}

// appendApplied appends all up to the end of the command that has just run. REQUIRES: BeginApply, and that command's stripes.
func (l *link) appendApplied() {
	if !l.e.deps.Apply.Lasting() {
		l.passing = append(l.passing, l.last)
	}
	l.append(l.applied)
	l.applied = nil
}

// append appends whole units, the first of what was not appended yet. REQUIRES: BeginApply.
func (l *link) append(units []byte) {
	here := len(l.passing) // those of a transaction that has not ended are not yet to be appended
	for here > 0 && l.passing[here-1].From >= len(units) {
		here--
	}
	l.e.Stream.AppendRaw(units, l.passing[:here], l.db)
	rest := l.passing[:0]
	for _, v := range l.passing[here:] {
		rest = append(rest, journal.Span{From: v.From - len(units), To: v.To - len(units)})
	}
	l.passing = rest
}

// command applies one command of the stream. It reports whether that asks for an acknowledgement, and whether it is
// for the append-only file. ran is Applier's. REQUIRES: BeginApply.
func (l *link) command(args [][]byte, ran func()) (getack, lasting bool) {
	e := l.e
	switch name := args[0]; {
	case command.Is(name, "SELECT") && len(args) == 2:
		db, err := strconv.Atoi(string(args[1]))
		if err == nil {
			l.missingDB = db >= e.databases()
			if l.multiDB = db; !l.inMulti {
				l.db = db
			}
		}
	case command.Is(name, "MULTI"):
		l.inMulti = true
		l.multiDB = -1
	case command.Is(name, "EXEC"), command.Is(name, "DISCARD"):
		if l.inMulti && l.multiDB >= 0 && command.Is(name, "EXEC") {
			l.db = l.multiDB
		}
		l.inMulti = false
	case command.Is(name, "PING"):
		return false, false
	case command.Is(name, "REPLCONF") && rdb.MigrationRecord(args) == nil:
		return len(args) > 1 && command.Is(args[1], "GETACK"), false
	case l.missingDB: // SELECT has failed, so the command would change another database
		return false, false
	case command.Is(name, "REPLCONF"):
		l.hasRecord = true
	}
	l.noteCommand(args)
	if err := e.deps.Apply.Apply(args, ran); err != nil {
		l.applyFailed(args, err)
	}
	return false, e.deps.Apply.Lasting()
}

// resetApplier begins a stream in which db is selected.
func (l *link) resetApplier(db int) {
	l.e.deps.Apply.Reset()
	if l.missingDB = db >= l.e.databases(); !l.missingDB {
		l.e.deps.Apply.Select(db)
	}
	l.db, l.inMulti, l.passing = db, false, nil
}
