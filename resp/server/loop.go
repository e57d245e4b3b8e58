package server

import (
	"sync"
	"sync/atomic"
	"time"
)

// Loop is one event loop. The package documentation describes its round. Its exported fields may be used on the loop only.
type Loop struct {
	// NowMs is wall time in milliseconds and Mono is CLOCK_BOOTTIME in nanoseconds. Both are read once per round, after the poll.
	// Mono is read again after the sockets, so it is never older than the running request: a lease is checked against it.
	NowMs int64
	Mono  int64
	// Turn changes with every turn: commands that see the same number run back to back.
	Turn uint64
	// Note is the value that Foresee stored for the running request, or zero.
	Note Note
	// Request holds the raw bytes of the running request if they are known to equal resp.AppendCommand's encoding, or nil.
	Request []byte
	// Context belongs to the handler.
	Context any

	// Immutable after construction.
	srv       *Server
	index     int
	poll      *poller
	foreseer  Foreseer      // the handler, if it implements Foreseer
	chunkFunc func() []byte // newChunk, bound once for every connection's Out.Chunk

	all   connSet
	share loopShare
	watch stallWatch

	// running is held during a round. Its holder counts as the loop's goroutine; see tickInPlace.
	running sync.Mutex
	tickDue atomic.Bool // see requestTick

	repliesDue atomic.Bool // see wakeForReplies

	// Owned by the loop's goroutine.
	rounds     uint64        // rounds and interludes so far
	ready      []*Conn       // connections with buffered input that wait for a turn
	readySpare []*Conn       // swapped with ready
	dirty      []*Conn       // connections that may have output
	toClose    []*Conn       // connections with closeWhy set
	holding    []*Conn       // connections with held replies
	rbuf       []byte        // shared read buffer
	rused      int           // bytes of rbuf that group uses
	group      []pendingRead // reads of this round; c is nil once executed
	ahead      ahead         // first requests of the connections in group
	deep       ahead         // later requests of the running connection's pipeline
	argv       [][]byte
	recent     recentReplies
	bufferPools
	ticked      bool  // the timer has fired since the last housekeeping
	scanAt      int   // index in all of the next timeout check
	roundBegan  int64 // in Mono
	alarm       int64 // pending alarm in Mono, or 0
	again       bool  // see Again
	sleeps      bool  // the current wait is likely to be long; see replyInPlace
	yields      yieldedConns
	unwritten   unwritten
	stopping    bool
	mailSpare   mail // swapped with the mailbox's lists
	mailPending bool // Interlude left mail in the mailbox
	inner       *interlude
	inInterlude bool

	// Counts since the last flushStats. Owned by the loop's goroutine.
	netIn    int64
	netOut   int64
	reads    int64
	writes   int64
	together int64 // reads and writes batched through io_uring
	commands int64

	// Written by the loop, read by any goroutine.
	lastTick atomic.Int64 // see Ticked
	hasHolds atomic.Bool  // Release must wake the loop: holding is not empty and releaseHolds is not about to run

	inputPeak, outputPeak recentPeak
	smallPooled           atomic.Int64 // outputBytes at the last tick

	probed     atomic.Bool  // set by Probe, cleared by the loop
	lastAnswer atomic.Int64 // when the loop last cleared it, in Mono

	mailbox struct {
		sync.Mutex
		mail
		closed bool // the loop has ended; mail is dropped
	}
}

func newLoop(s *Server, index int) (*Loop, error) {
	l := &Loop{srv: s, index: index, rbuf: make([]byte, 2*readSize), argv: make([][]byte, 0, 64)}
	l.chunkFunc = l.newChunk
	l.foreseer, _ = s.handler.(Foreseer)
	p, err := newPoller(l, s.settings.Load().Hz)
	if err != nil {
		return nil, err
	}
	l.poll = p
	l.NowMs, l.Mono = s.opts.Clock()
	return l, nil
}

// Index returns the loop's number, starting at 0. Any goroutine.
func (l *Loop) Index() int { return l.index }

// Server returns the loop's server. Any goroutine.
func (l *Loop) Server() *Server { return l.srv }

// Ticked returns the start, in Mono, of the last completed round that handled a tick, or 0 before the first. There are
// Settings.Hz ticks per second. Any goroutine.
func (l *Loop) Ticked() int64 { return l.lastTick.Load() }

// WakeAt schedules a round, and thus Housekeeping, for no later than mono. Only the earliest time is kept, so Housekeeping
// must request later times again. On the loop only.
func (l *Loop) WakeAt(mono int64) {
	if l.alarm != 0 && l.alarm <= mono {
		return
	}
	l.alarm = mono
	l.poll.alarmIn(time.Duration(max(mono-l.Mono, 1)))
}

// monoMs is Mono in milliseconds. Timeouts use it, because NowMs can step.
func (l *Loop) monoMs() int64 { return l.Mono / 1e6 }

// RoundNs returns how long the current round has taken so far. On the loop only.
func (l *Loop) RoundNs() int64 {
	_, mono := l.srv.opts.Clock()
	return mono - l.roundBegan
}

// Again starts the next round without blocking in the poller. On the loop only.
func (l *Loop) Again() { l.again = true }

func (l *Loop) run() {
	defer l.srv.running.Done()
	l.running.Lock()
	defer l.running.Unlock()
	for !l.stopping || l.all.len() > 0 {
		l.round()
	}
	// Drain late mail, so that connections posted during shutdown are adopted and closed.
	for ended := false; !ended; {
		l.mailbox.Lock()
		ended = len(l.mailbox.posts) == 0 && len(l.mailbox.opens) == 0
		l.mailbox.closed = ended
		l.mailbox.Unlock()
		if !ended {
			l.drainMailbox()
			l.closeScheduled()
		}
	}
	l.srv.inputs.giveBack(l)
	l.poll.close()
}

// hasWork reports whether the loop needs another round even without an event. The poller may have consumed the event of a
// wake that came after takeWake.
func (l *Loop) hasWork() bool {
	return len(l.ready) > l.yields.resting || len(l.toClose) > 0 || l.mailPending || l.again || l.poll.woken.Load()
}

func (l *Loop) round() {
	block := !l.hasWork()
	l.sleeps = block && l.poll.waitsLong()
	l.running.Unlock()
	l.poll.wait(block)
	l.running.Lock()
	l.again = false
	began := l.beginRound()
	armed := (l.srv.balancer != nil || l.readsInputs()) && l.watch.arm(l.Mono)
	if l.alarm != 0 && l.alarm <= l.Mono {
		l.alarm = 0
	}
	if l.poll.takeWake() || l.mailPending {
		l.mailPending = false
		l.drainMailbox()
	}
	if l.tickDue.Load() && l.tickDue.Swap(false) {
		l.ticked = true
	}
	l.poll.serve()
	l.serveReady()
	idleTick := l.ticked && l.commands == 0
	if l.finishRound(began); armed && idleTick {
		l.watch.disarm() // no round may follow that would postpone the alarm
	}
}

func (l *Loop) beginRound() time.Time {
	l.rounds++
	began := time.Now()
	l.NowMs, l.Mono = l.srv.opts.Clock()
	l.roundBegan = l.Mono
	if l.watch.alarm != nil {
		l.watch.began.Store(l.Mono)
	}
	return began
}

// finishRound does what follows the requests of a round: writes, closings and housekeeping.
func (l *Loop) finishRound(began time.Time) {
	if len(l.holding) > 0 {
		l.hasHolds.Store(false)
	}
	l.srv.handler.BeforeWrite(l)
	l.unwritten.endRound()
	l.releaseHolds()
	l.flushDirty()
	l.srv.evictClients()
	tick := l.ticked
	if tick {
		l.ticked = false
		l.srv.futile.Store(0)
		l.srv.ranking.expire()
		l.trimPools()
		l.forgetRequests()
		l.poll.sweep()
		l.checkTimeouts()
		l.closeStalled()
	}
	l.closeScheduled()
	l.srv.budget.Admit()
	l.again = l.again || len(l.dirty) > 0 // a Receiver's Closed may have written to other connections
	executed := l.commands
	l.flushStats()
	if tick {
		before := time.Now()
		l.srv.handler.Housekeeping(l, true)
		l.srv.Stats.TickNs.Add(int64(time.Since(before)))
		l.lastTick.Store(l.roundBegan)
	} else {
		l.srv.handler.Housekeeping(l, false)
	}
	took := int64(time.Since(began))
	l.srv.Stats.RoundNs.Add(took)
	l.srv.Stats.LongestRoundNs.Max(took)
	if b := l.srv.balancer; b != nil {
		l.share.busyNs.Add(took)
		if tick && l == b.order[0] {
			b.tick(l.roundBegan)
		}
	}
	if l.watch.alarm != nil {
		if tick {
			l.reviewInputs()
		}
		l.watch.began.Store(0)
	}
	l.restAfterYields(executed)
}

// forgetRequests drops the references to executed requests, which would keep their buffers alive.
func (l *Loop) forgetRequests() {
	clear(l.argv[:cap(l.argv)])
	for _, a := range [...]*ahead{&l.ahead, &l.deep} {
		if cap(a.args) > 2*turnCommands {
			*a = ahead{}
		}
		clear(a.args[:cap(a.args)])
		clear(a.next[:cap(a.next)])
	}
}

// flushStats adds the round's counts to the shared counters.
func (l *Loop) flushStats() {
	st := &l.srv.Stats
	st.Rounds.Inc()
	if l.commands > 0 {
		st.MostCommands.Max(l.commands)
		l.commands = 0
	}
	if l.reads > 0 {
		st.NetInput.Add(l.netIn)
		st.Reads.Add(l.reads)
		l.netIn, l.reads = 0, 0
	}
	if l.writes > 0 {
		st.NetOutput.Add(l.netOut)
		st.Writes.Add(l.writes)
		l.netOut, l.writes = 0, 0
	}
	if l.together > 0 {
		st.Together.Add(l.together)
		l.together = 0
	}
}

// stopGracefully closes each connection once its output is sent. The loop ends with the last one.
func (l *Loop) stopGracefully() {
	l.stopping = true
	l.Each(func(c *Conn) {
		c.lingers = false
		c.closeAfterReply(ErrStopped)
	})
}

func (l *Loop) stopNow() {
	l.stopping = true
	l.Each(func(c *Conn) { c.Close(ErrStopped) })
}
