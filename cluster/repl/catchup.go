package repl

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/progress"
)

// This file lets a replica know when it has caught up. PSYNC does not say how far behind it is, and the tail can hold
// gigabytes. The primary therefore sends the start of the stream in rounds. Each round has the bytes that were unsent
// when it began, and rounds continue until the replica is current. If the replica has announced roundsCapa, the primary
// sends the line "=LENGTH" before each round, and "=0" before the rest of the stream. These lines do not count towards
// the offset.
const (
	roundsCapa  = "sextant-rounds"
	roundsReply = "ROUNDS" // in place of OK, which every server answers to an unknown capability
)

// roundPoll spaces the rounds while a replica loads a dual-channel sync. The journal does not signal appends to replicas.
const roundPoll = 10 * time.Millisecond

// sendRounds sends the stream until r is current. It reports false if r has ended. REQUIRES: the caller holds r's
// baton, the exclusive right to send to it.
func (r *Replica) sendRounds() bool {
	e := r.e
	var buf []byte
	for !r.ended() {
		sent, end := r.sent.Load(), e.Stream.Offset()
		e.mu.Lock()
		current, loading := r.progress.Sent(sent, end, e.opts.Load().BacklogBytes), r.progress.Phase == progress.Syncing
		e.refreshGoodLocked()
		e.mu.Unlock()
		if current {
			e.emit(EvReplicaOnline, "Replica %s has caught up", r.name())
			return r.announceRound(0)
		}
		r.stuck.Store(true)
		if end < sent || end > sent && (!r.announceRound(end-sent) || !r.sendUpTo(end, &buf)) {
			return false
		}
		if loading {
			time.Sleep(roundPoll)
		}
	}
	return false
}

func (r *Replica) announceRound(length int64) bool {
	return !r.rounds || r.send(fmt.Appendf(nil, "=%d\r\n", length)) == nil
}

// recallLocked disconnects a replica that has fallen too far behind, and reports whether it did. The replica
// reconnects, resumes from the tail in rounds, and so learns that it is behind. It stays connected while writes are
// paused for a handover or a shutdown, because it is then about to catch up. REQUIRES: e.mu.
func (e *primarySide) recallLocked(r *Replica, o *Options, now int64) bool {
	unsent := e.Stream.Offset() - r.sent.Load()
	if !r.progress.FellBehind(unsent, o.hardLimit(), now) || !r.rounds || r.hold == nil || e.paused.Load() || e.commits.Awaits(commit.CaughtUp) {
		return false
	}
	r.recalled = true
	e.Counters.ReplicasDropped.Inc()
	e.warn(EvReplicaDropped, "Disconnecting replica %s, which is %d bytes behind. It can resume from the replication tail.", r.name(), unsent)
	e.dropLocked(r)
	return true
}

// roundReader removes the "=LENGTH" lines from the stream. The replica applies all that it has read before it reads
// again, so it has caught up when it reads "=0". Owned by the link's goroutine.
type roundReader struct {
	l           *link
	in          *bufio.Reader
	left        int64 // of the round
	announcedAt int64 // of the round, in Unix ms
}

func (r *roundReader) Read(p []byte) (int, error) {
	if r.left == 0 && r.l.status().Behind() {
		if err := r.nextRound(); err != nil {
			return 0, err
		}
	}
	if r.left == 0 {
		return r.in.Read(p) // bypasses the buffer, which is smaller than p
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	r.l.read.Add(int64(n))
	return n, err
}

func (r *roundReader) nextRound() error {
	r.l.update(func(s *progress.Link) { s.HasWritesUpTo(r.announcedAt) })
	line, err := readLine(r.in)
	if err != nil {
		return err
	}
	text, ok := strings.CutPrefix(line, "=")
	if r.left, err = strconv.ParseInt(text, 10, 64); !ok || err != nil || r.left < 0 {
		return errStream
	}
	r.announcedAt = r.l.e.deps.Now()
	r.l.size.Add(r.left)
	if r.left == 0 {
		r.l.update((*progress.Link).CaughtUp)
		r.l.askAck()
		r.l.e.emit(EvLinkUp, "MASTER <-> REPLICA sync: Caught up with the primary")
	}
	return nil
}

// beginStream returns the stream, which starts with rest. If the primary announces no rounds, the replica is current at once.
func (l *link) beginStream(conn io.Reader, rest []byte) io.Reader {
	conn = io.MultiReader(bytes.NewReader(rest), conn)
	if !l.rounds {
		l.update((*progress.Link).CaughtUp)
		return conn
	}
	l.update((*progress.Link).BeginRounds)
	l.size.Store(0)
	l.read.Store(0)
	return &roundReader{l: l, in: bufio.NewReader(conn)}
}
