package dispatch

import (
	"bytes"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
)

// Applier carries out commands that are obeyed as they stand: the stream of our primary, or
// an append only file. Nothing refuses them, expired keys are visible to them, and their
// effects are not sent on (a replica relays its primary's bytes themselves). It is owned by
// one goroutine.
type Applier struct {
	w     *worker
	c     *client
	out   resp.Writer
	clock func() int64
	next  [][][]byte    // what Ahead told of
	notes []server.Note // what foresee has noted of each
	at    int           // of next, the first that was not applied yet

	parallel *parallel // nil until ApplyParallel needs it
}

// NewApplier returns an Applier whose commands run in database 0 until they say SELECT. flag
// is session.Primary or session.InReplay.
func (d *Dispatcher) NewApplier(flag session.Flags) *Applier {
	p := loaderPolicy
	if flag&session.Primary != 0 {
		p = primaryPolicy
	}
	a := &Applier{clock: func() int64 { return time.Now().UnixMilli() }}
	a.c = d.newInternalClient(p, &a.out)
	a.w = a.c.w
	a.w.warmer.Hold = len(d.workers) == 1
	a.c.sess.Init(0, d.acl.Default(), flag|session.Internal)
	a.out.Proto = 2
	return a
}

// Apply runs one command. A command that fails is a sign that the two data sets differ; the
// error says how.
func (a *Applier) Apply(argv [][]byte) error { return a.ApplyWith(argv, nil) }

// ApplyWith is Apply that calls ran, if not nil, once the command, or at its EXEC the transaction, has run and while its
// stripes are still held: nobody has seen yet what it did. It is not called for what changes nothing by itself (MULTI).
func (a *Applier) ApplyWith(argv [][]byte, ran func()) error {
	a.out.Truncate(0)
	for a.at < len(a.next) && !same(a.next[a.at], argv) { // not everything that was told of is a command to apply
		a.at++
	}
	if a.at < len(a.next) {
		a.w.noted = a.notes[a.at]
		if a.at++; a.at == len(a.next) {
			a.next, a.at = nil, 0 // a large value may be among them, and the next one about to be read
		}
	} else {
		a.w.nowMs, a.w.ended = a.clock(), 0
	}
	a.w.ran = ran
	a.w.serve(a.c, argv)
	a.w.ran, a.w.noted = nil, server.Note{}
	if len(a.next) == 0 {
		a.w.tally()
	}
	return firstError(a.out.Bytes())
}

// firstError returns the first error in a RESP2 reply. That of EXEC has the errors of its commands inside an array.
func firstError(reply []byte) error {
	if len(reply) == 0 || reply[0] != '-' && reply[0] != '*' {
		return nil
	}
	for len(reply) > 0 {
		line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
		switch reply[0] {
		case '-':
			return resp.Error(line[1:])
		case '$':
			if n, err := strconv.Atoi(string(line[1:])); err == nil && n >= 0 {
				rest = rest[min(n+2, len(rest)):]
			}
		}
		reply = rest
	}
	return nil
}

// same reports whether two requests are one: the same words at the same place.
func same(a, b [][]byte) bool { return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0] }

// Ahead tells of the commands that will be applied one right after the other, as the very slices that Apply will be given; nil:
// none for now, and those that it was told of and that did not come will not.
// Their keys are brought into the processor's cache, all of them at a time, and the clock is looked at once for all of them.
// The keys' bytes must stay as they are until then.
func (a *Applier) Ahead(next [][][]byte) {
	w, d := a.w, a.w.d
	w.tally()
	w.nowMs, w.ended = a.clock(), 0
	a.next, a.notes, a.at = next, a.notes[:0], 0
	w.prefetch.begin()
	clear(w.hashed[:]) // its keys keep earlier requests alive
	warm := d.store.UsedBytes() > warmFrom && (len(next) > 1 || len(next) == 1 && len(next[0]) >= warmArgs)
	for _, argv := range next {
		var note server.Note
		if warm {
			note = w.foresee(a.c.sess.DB(), argv)
		}
		a.notes = append(a.notes, note)
	}
	if warm {
		w.warmer.Run(d.store)
	}
}

// Lasting reports whether the command applied last is part of the data set, and not only a message that passes, or one that there is not
// here: a file with that could not be read again.
func (a *Applier) Lasting() bool { return a.w.found != nil && !a.w.found.Passing() }

// Reset forgets a half-received MULTI and the selected database, for a new stream.
func (a *Applier) Reset() {
	a.w.discard(a.c)
	a.c.sess.Select(0)
}

// DB is the database the stream has selected, kept across partial resynchronisations.
func (a *Applier) DB() int { return a.c.sess.DB() }

// Select sets it.
func (a *Applier) Select(db int) { a.c.sess.Select(db) }
