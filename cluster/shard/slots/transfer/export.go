package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// paceInterval is the longest sleep of a rate-limited copy. Writes are forwarded between two sleeps.
const paceInterval = 10 * time.Millisecond

// exporter is the source's end of a job. The job's goroutine owns it.
type exporter struct {
	*Engine
	job        *job
	link       *link
	out        *feed
	cleanups   []func() // run in reverse order when the job ends
	generation uint64   // of the store when the copy began
	libraries  map[string]bool
	unacked    int
	roundTrip  time.Duration // of the fastest call; 0 before the first
	lastAck    protocol.Frame
	forwarded  int64                // bytes of writes sent
	encoder    value.CommandEncoder // of large values
	pieces     []byte               // its output
	due        time.Time            // when the rate limit allows more of the copy
	// stalled fails the job when throttled clients see no progress. The queue's callback shares it and throttled.
	stalled   *time.Timer
	throttled atomic.Bool
}

// export runs the source's end of j. l is nil unless the target has connected.
func (e *Engine) export(j *job, l *link) (err error) {
	x := &exporter{Engine: e, job: j, link: l, libraries: map[string]bool{}}
	defer func() {
		for _, cleanup := range slices.Backward(x.cleanups) {
			cleanup()
		}
		if x.link != nil {
			e.hangUp(x.link, err)
		}
		if err == nil { // the caller may remove the node next
			e.Archive.AwaitDrained(j.ctx)
		}
	}()
	select {
	case e.turn <- struct{}{}:
		x.atEnd(func() { <-e.turn })
	case <-j.ctx.Done():
		return context.Cause(j.ctx)
	}
	machine := protocol.NewSource(protocol.Job{Slots: &j.slots, Peer: j.peer, Files: e.Files})
	for {
		a := machine.Next(protocol.Input{Err: err, View: e.cluster.View(), Frame: x.lastAck, Now: time.Now(), Forwarded: x.forwarded, Mark: e.Archive.Mark()})
		if a.Op == protocol.Finish {
			return a.Err
		}
		err = x.perform(a)
	}
}

func (x *exporter) atEnd(cleanup func()) { x.cleanups = append(x.cleanups, cleanup) }

func (x *exporter) perform(a protocol.Action) error {
	j := x.job
	switch a.Op {
	case protocol.Connect:
		return x.connect(a.Peer)
	case protocol.Call:
		if a.Frame.Kind == protocol.FrameReady {
			if err := x.sendPositions(); err != nil {
				return err
			}
		}
		return x.call(a.Frame)
	case protocol.Copy:
		return x.copyAll()
	case protocol.Flush:
		return x.drain()
	case protocol.AwaitStored:
		return x.forwardUntil(func() (bool, error) { return x.lastAck.Number == protocol.AckStored, nil })
	case protocol.LogExport:
		return x.logExport(a.Replicas)
	case protocol.Commit:
		ctx, cancel := context.WithTimeoutCause(j.ctx, peerTimeout, errors.New("timed out waiting for a replica or the append-only file"))
		defer cancel()
		return x.performCommon(ctx, j, a)
	case protocol.Converge:
		return x.converge()
	case protocol.DrainTransactions:
		x.atEnd(x.Units.Drain(&j.slots))
		return x.awaitUnits()
	case protocol.Freeze:
		return x.freeze()
	case protocol.SendLibraries:
		return x.sendLibraries()
	case protocol.RecordHandoff:
		_, err := x.recordHandoff(j.ctx, j, x.generation, a.Frame.Payload)
		return err
	case protocol.Propose:
		return x.ask(core.Admin{Kind: core.AdminHandOff, Slots: slices.Collect(j.slots.All), Shard: a.Shard, MapVersion: a.Version})
	}
	return x.performCommon(j.ctx, j, a)
}

func (x *exporter) connect(target *topology.Node) (err error) {
	x.enter(x.job, connecting)
	if x.link == nil {
		if x.link, err = x.dial(x.job, target); err != nil {
			return err
		}
	}
	x.stalled = time.AfterFunc(pauseTimeout, func() {
		if x.throttled.Load() {
			x.job.cancel(errPaused)
		}
	})
	x.out = newFeed(x.Store, x.disp.Table(), x.throttle)
	x.feed.Store(x.out)
	x.atEnd(func() {
		x.feed.Store(nil)
		x.out.close()
		x.stalled.Stop()
		x.job.backlog.Store(0)
		x.settle(x.job)
	})
	// Commands that began before the feed existed record no effects. This waits for them, and for a reload.
	return write(x.job.ctx, x.disp.NewUnits(), 0, &allSlots, func(*command.Ctx) error {
		x.generation = x.Store.Generation()
		return nil
	})
}

func (x *exporter) throttle(on bool) {
	slots := &slot.Set{}
	if on {
		slots = &x.job.slots
		x.stalled.Reset(pauseTimeout)
	}
	x.throttled.Store(on)
	x.disp.ThrottleSlots(slots)
}

func (x *exporter) copyAll() error {
	for _, step := range []func() error{x.sendSize, x.sendLibraries, x.copy} {
		if err := step(); err != nil {
			return err
		}
	}
	x.enter(x.job, catchingUp)
	return nil
}

func (x *exporter) sendSize() error {
	need := x.measure(string(x.lastAck.Payload) == ackCompresses)
	size := protocol.Frame{Kind: protocol.FrameSize, Number: uint64(need)}
	if x.job.noEvict {
		size.Payload = []byte(sizeNoEvict)
	} else if caches := x.Store.EvictionScope().Caches; !caches.Empty() {
		size.Payload = []byte(sizeCaches + caches.String())
	}
	return x.call(size)
}

// measure counts the keys and their memory. It returns the memory that they need on a target that does or does not compress.
func (x *exporter) measure(compresses bool) int64 {
	var total slotSize
	x.measureSlots(x.job.ctx, &x.job.slots, compresses, func(_ slot.Slot, size slotSize) {
		total = slotSize{total.keys + size.keys, total.bytes + size.bytes, total.growth + size.growth}
	})
	x.job.keysTotal.Store(total.keys)
	x.job.bytesTotal.Store(total.bytes)
	return total.onTarget()
}

func (x *exporter) sendLibraries() error {
	for _, code := range x.Libraries() {
		if !x.libraries[string(code)] {
			x.libraries[string(code)] = true
			if err := x.send(protocol.Frame{Kind: protocol.FrameLibrary, Payload: code}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *exporter) copy() error {
	x.enter(x.job, copying)
	var queued int64
	batch := x.batchBytes()
	for s := range x.job.slots.All {
		for done := false; !done; {
			var size int64
			size, done = x.out.step(s)
			// Under heavy writes the copy still gets a fair share of the link.
			queued += size
			if queued < min(max(batch, int64(x.out.pending())), copyBacklog/2) {
				continue
			}
			queued = 0
			if err := x.drain(); err != nil {
				return err
			}
			if err := x.pace(x.drain); err != nil {
				return err
			}
		}
	}
	return x.drain()
}

// batchBytes is how much of the copy is sent between two checks of the rate limit.
func (x *exporter) batchBytes() int64 {
	if x.job.rate == 0 {
		return frameBytes / 2
	}
	return min(x.job.rate/int64(time.Second/paceInterval)+1, frameBytes/2)
}

// pace waits for the rate limit and calls idle meanwhile. The limit yields before it would throttle clients.
func (x *exporter) pace(idle func() error) error {
	for time.Now().Before(x.due) && x.out.pending() < copyBacklog/2 {
		sleep.For(x.job.ctx, min(time.Until(x.due), paceInterval))
		err := context.Cause(x.job.ctx)
		if err == nil {
			err = idle()
		}
		if err == nil {
			err = x.send(protocol.Frame{Kind: protocol.FrameCommands}) // a keepalive, by which the source also learns of errors
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// charge counts bytes of the copy against the rate limit.
func (x *exporter) charge(n int) {
	if x.job.rate > 0 {
		if earliest := time.Now().Add(-paceInterval); x.due.Before(earliest) {
			x.due = earliest
		}
		x.due = x.due.Add(time.Duration(n) * time.Second / time.Duration(x.job.rate))
	}
}

func (x *exporter) converge() error {
	x.out.converge()
	// Single writes larger than the limit can keep the backlog above it, so stop when it no longer shrinks.
	for before := x.out.pending(); before > handoffBacklog; {
		if err := x.drain(); err != nil {
			return err
		}
		after := x.out.pending()
		if after >= before {
			break
		}
		before = after
	}
	return x.awaitAcks(0)
}

// freeze blocks the clients of the slots, and fails the job if that lasts for pauseTimeout.
func (x *exporter) freeze() error {
	j := x.job
	err := x.changeTransit(j.ctx, func(txn *store.Txn, t *topology.Transit) error {
		j.keysDone.Store(countKeys(txn, &j.slots)) // forwarded writes have created and deleted keys too
		x.claim(j)
		t.Outgoing.Union(&j.slots)
		return nil
	})
	if err != nil {
		return err
	}
	x.enter(j, handingOff)
	frozenAt, timeout := time.Now(), time.AfterFunc(pauseTimeout, func() { j.cancel(errPaused) })
	x.atEnd(func() {
		timeout.Stop()
		x.update(j, func(s *status) { s.pause = time.Since(frozenAt) })
	})
	return nil
}

// awaitUnits waits until no cross-shard transaction uses the slots. Ordinary clients are not affected.
func (x *exporter) awaitUnits() error {
	ctx, cancel := context.WithTimeoutCause(x.job.ctx, pauseTimeout, errUnits)
	defer cancel()
	var err error
	waitErr := await(ctx, func() bool {
		if !x.Units.Uses(&x.job.slots) {
			return true
		}
		err = x.drain()
		return err != nil
	})
	return cmp.Or(err, waitErr)
}

func countKeys(t *store.Txn, slots *slot.Set) (n int64) {
	for db := range t.Store().Databases() {
		t.SelectDB(db)
		if t.Store().DBSize(db) > 0 {
			for s := range slots.All {
				n += int64(t.CountInSlot(s))
			}
		}
	}
	return n
}

// drain sends what is queued at this moment.
func (x *exporter) drain() (err error) {
	if x.Store.Generation() != x.generation {
		return protocol.ErrFlushed
	}
	chunks := x.out.take()
	for i := range chunks {
		if err == nil {
			err = x.sendChunk(&chunks[i])
		}
		x.out.done(&chunks[i])
	}
	return err
}

func (x *exporter) sendChunk(c *chunk) (err error) {
	before := x.job.bytesDone.Load()
	if c.large != nil {
		err = x.sendLarge(c)
	} else {
		x.charge(len(c.commands) - c.changes)
		x.forwarded += int64(c.changes)
		err = x.send(protocol.Frame{Kind: protocol.FrameCommands, Number: uint64(c.db), Payload: c.commands})
	}
	if err == nil {
		x.job.keysDone.Add(c.keys)
		x.job.bytesDone.Store(before + c.size)
	}
	return err
}

func (x *exporter) sendLarge(c *chunk) error {
	x.pieces = x.pieces[:0]
	flush := func() error {
		err := x.send(protocol.Frame{Kind: protocol.FrameCommands, Number: uint64(c.db), Payload: x.pieces})
		x.charge(len(x.pieces))
		x.out.sentPiece(len(x.pieces))
		x.pieces = x.pieces[:0]
		if err != nil {
			return err
		}
		return x.pace(func() error { return nil })
	}
	perPart := float64(c.size) / float64(max(c.large.Parts(), 1))
	x.encoder.Emit = func(argv [][]byte, parts int) error {
		x.job.bytesDone.Add(int64(perPart * float64(parts)))
		x.pieces = resp.AppendCommand(x.pieces, argv...)
		if len(x.pieces) < frameBytes {
			return nil
		}
		return flush()
	}
	if err := c.large.encode(&x.encoder); err != nil {
		return err
	}
	return flush()
}

func (x *exporter) send(f protocol.Frame) error {
	if _, known := x.cluster.View().Find(x.job.peer); !known { // a forgotten node keeps its lease for a while
		return protocol.ErrNoTarget
	}
	if err := x.link.send(f); err != nil {
		return err
	}
	x.unacked++
	x.sentBytes.Add(int64(headerBytes + len(f.Payload)))
	x.job.backlog.Store(int64(x.out.pending()))
	return x.awaitAcks(window(x.roundTrip))
}

// call sends f and waits until the target has acknowledged everything.
func (x *exporter) call(f protocol.Frame) error {
	began := time.Now()
	if err := x.send(f); err != nil {
		return err
	}
	err := x.awaitAcks(0)
	if took := time.Since(began); x.roundTrip == 0 || took < x.roundTrip {
		x.roundTrip = took
	}
	return err
}

func (x *exporter) awaitAcks(atMost int) error {
	for ; x.unacked > atMost; x.unacked-- {
		f, err := x.link.receive()
		if err != nil {
			return err
		}
		if f.Kind != protocol.FrameAck {
			return fmt.Errorf("unexpected frame %q from the target", f.Kind)
		}
		x.lastAck = f
		x.stalled.Reset(pauseTimeout)
		x.job.ackedAt.Store(time.Now().Unix())
	}
	return nil
}
