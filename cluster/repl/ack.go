package repl

import (
	"strconv"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// receivedOption is an option of REPLCONF ACK from a replica that acknowledges each read. It shows progress within a large value.
// Redis, Valkey and releases up to 0.11.0 ignore it.
const receivedOption = "RECEIVED"

// promisedOption carries progress.Intake.Promised. A primary that ignores it waits until the replica has applied the writes.
const promisedOption = "PROMISED"

// ack is the content of a REPLCONF ACK.
type ack struct {
	applied  int64
	synced   int64 // -1 if absent
	received int64 // 0 if absent
	promised int64 // 0 if absent
	diverged bool
}

// parseAck reads REPLCONF ACK OFFSET [OPTION VALUE]..., and skips unknown options.
func parseAck(args [][]byte) (_ ack, ok bool) {
	a := ack{synced: -1}
	for i := 1; i+1 < len(args); i += 2 {
		var field *int64
		switch option := args[i]; {
		case i == 1:
			field = &a.applied
		case command.Is(option, "FACK"):
			field = &a.synced
		case command.Is(option, receivedOption):
			field = &a.received
		case command.Is(option, promisedOption):
			field = &a.promised
		default:
			a.diverged = a.diverged || command.Is(option, divergedOption)
			continue
		}
		var err error
		if *field, err = strconv.ParseInt(string(args[i+1]), 10, 64); err != nil {
			return a, false
		}
	}
	return a, true
}

// ackState is what a replica has acknowledged on its current connection, and what its primary waits for.
type ackState struct {
	requested atomic.Int64 // the offset after the last GETACK, or at the start of the stream
	received  atomic.Int64 // the offset after the last byte that was read

	// The offsets when the last acknowledgement was built. Written under link.out.
	applied, synced atomic.Int64
}

// askAck makes runAcks send an acknowledgement now. It does not block.
func (l *link) askAck() {
	select {
	case l.ackSoon <- struct{}{}:
	default:
	}
}

// answerGetack acknowledges on the applier's goroutine, which saves waking another thread. It leaves a write that
// could block to runAcks.
func (l *link) answerGetack() {
	l.acks.requested.Store(l.e.Stream.Offset()) // first, or an fsync that ends right now would go unreported
	l.eagerUntil = l.lastIO.Load() + eagerMs
	if !l.tryAck() {
		l.askAck()
	}
}

// eagerMs is how long a replica expects another GETACK after the last one.
const eagerMs = 10_000

// expectsGetack reports whether WAITAOF may follow a write under appendfsync always. The client sends it only after the primary's
// fsync, so a replica that waited for the GETACK would sync after the primary instead of at the same time.
func (l *link) expectsGetack() bool { return l.lastIO.Load() < l.eagerUntil && l.e.commits.Fsync() }

func (l *link) tryAck() bool {
	if !l.out.TryLock() {
		return false
	}
	defer l.out.Unlock()
	if l.out.wire == nil || len(l.out.unsent) > 0 {
		return false
	}
	l.out.unsent = l.appendAck(l.out.unsent)
	return l.tryFlush()
}

// ackSync reports an fsync at once if a client of the primary may be waiting for it.
func (l *link) ackSync() {
	if l.e.strict() || l.acks.synced.Load() < l.acks.requested.Load() {
		l.askAck()
	}
}

// ackProgress reports any other progress, once per tick. A GETACK can be stuck behind a backlog, and the primary of a cluster
// removes a member that shows no progress.
func (l *link) ackProgress() {
	d := &l.e.deps
	if l.status().Step != progress.Streaming {
		return
	}
	if l.mustResign() {
		l.hangUp()
		return
	}
	if l.fsynced() != l.acks.synced.Load() || d.Self != nil && l.e.Stream.Offset() != l.acks.applied.Load() {
		l.askAck()
	}
}

// fsynced returns the offset up to which the AOF is durable, or -1.
func (l *link) fsynced() int64 {
	if f, on := l.e.storage.Fsynced(); on {
		return f
	}
	return -1
}

func (l *link) sendAck() error {
	l.out.Lock()
	defer l.out.Unlock()
	l.out.unsent = l.appendAck(l.out.unsent)
	return l.flush()
}

// appendAck builds an acknowledgement. REQUIRES: out.
func (l *link) appendAck(buf []byte) []byte {
	var off, fack, read, ahead [20]byte
	awaitsBase := l.e.data.get().awaitsBase // first, so that f is from after that full sync
	offset, f := l.e.Stream.Offset(), l.fsynced()
	l.acks.applied.Store(offset)
	l.acks.synced.Store(f)
	on := f >= 0
	offset, f = l.e.verifiedOffset(offset), l.e.verifiedOffset(f)
	durable := l.e.durable()
	if awaitsBase {
		if _, aofEnabled := l.e.storage.Fsynced(); on || !aofEnabled && !durable {
			l.e.data.awaitBase(false)
		}
	}
	if on || !durable || !awaitsBase {
		l.resigned.Store(false)
	}
	// With durable strict replication, acknowledge only what the AOF has synced. The exception is a replica whose AOF
	// was enabled at run time and is not ready: it acknowledges what it has applied, so that it stays in the in-sync
	// set.
	if durable && (on || awaitsBase) {
		offset = min(offset, max(f, 0))
	}
	if l.e.deps.Self != nil {
		// This node's incarnation can change while it is connected: another process has used its node ID, or
		// Strict.Discard took effect late. Announce the new identity first, so that the primary credits the
		// acknowledgement to the right member.
		if self := l.e.deps.Self(); l.said.Load() == nil || *l.said.Load() != self {
			l.said.Store(new(self))
			buf = resp.AppendCommandStrings(buf, "REPLCONF", identity, self.String())
		}
	}
	// With append, every word would escape to the heap.
	args, n := [9][]byte{[]byte("REPLCONF"), []byte("ACK"), strconv.AppendInt(off[:0], offset, 10)}, 3
	if on {
		args[n], args[n+1], n = []byte("FACK"), strconv.AppendInt(fack[:0], f, 10), n+2
	}
	if l.e.data.get().diverged != nil {
		args[n], args[n+1], n = []byte(divergedOption), []byte("1"), n+2
	} else if l.e.acksEachRead() {
		args[n], args[n+1], n = []byte(receivedOption), strconv.AppendInt(read[:0], l.acks.received.Load(), 10), n+2
		if promised := l.e.promised(); promised != 0 {
			args[n], args[n+1], n = []byte(promisedOption), strconv.AppendInt(ahead[:0], promised, 10), n+2
		}
	}
	return resp.AppendCommand(buf, args[:n]...)
}
