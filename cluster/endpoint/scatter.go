package endpoint

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// scatter sends a run of reads, or one write in split mode, as one batch for each shard. It holds nothing. Owned by the loop.
//
// Reads are validated. Each batch starts with a request for the version of its slots, and a second round repeats that request. If no
// version has changed, all replies were current at the moment between the rounds. Otherwise they are discarded.
type scatter struct {
	conn     *conn
	run      []*request
	parts    []*part // the capacity keeps parts for reuse
	route    []*part // for each key of a split request, and for each other request
	pending  int     // replies
	bytes    int64   // of the replies so far
	maxBytes int64
	validate bool
	second   bool // the second round has begun
	changed  bool // a version differs
}

// part is one shard's share of a scatter.
type part struct {
	scatter *scatter
	peer    *peer
	link    *link
	carrier request // stands for each of its requests on the link
	slots   []slot.Slot
	argv    [][]byte   // of the request that is being divided
	replies []byte     // in order
	unread  []byte     // the end of replies that has not been merged
	opened  bool       // the header of its reply to the current request has been read
	failed  bool       // a request has no reply
	lost    bool       // and may have run
	reason  resp.Error // of the first such request, if the node has given one
}

const (
	maxPooledScatters     = 64
	maxPooledScatterBytes = 64 << 10
	// splitTries is how often a split read is scattered before it takes holds.
	splitTries = 2
)

// words returns the arguments of a command, until its next call. REQUIRES: raw is as resp.AppendCommand encodes it.
func (l *loop) words(raw []byte) [][]byte {
	l.argv = l.argv[:0]
	for at := bytes.IndexByte(raw, '\n') + 1; at < len(raw); {
		size := 0
		for at++; raw[at] != '\r'; at++ {
			size = 10*size + int(raw[at]-'0')
		}
		l.argv, at = append(l.argv, raw[at+2:][:size:size]), at+size+4
	}
	return l.argv
}

// startScatter sends the next n requests, unless a slot has no owner.
func (c *conn) startScatter(n int, validate bool) bool {
	l := c.loop
	if l.scatters.len() == 0 {
		l.scatters.push(new(scatter))
	}
	s := l.scatters.pop()
	s.conn, s.validate, s.maxBytes = c, validate, l.e.deps.Settings().MaxBytes
	for i := range n {
		r := c.queue.at(c.unsent + i)
		s.run, r.tries = append(s.run, r), r.tries-1
		if r.split == 0 {
			s.assign(c.target(r.slot, s.run[0].anyCopy), r.slot)
		}
		for _, at := range r.slots {
			s.assign(c.target(at, s.run[0].anyCopy), at)
		}
	}
	if slices.ContainsFunc(s.parts, func(p *part) bool { return p.peer == nil }) {
		return false
	}
	c.scatter = s
	for _, p := range s.parts {
		p.link = c.linkTo(p.peer, s.run[0])
		if !s.run[0].read {
			p.carrier.writesTo = p.peer.node
		}
	}
	s.beginRound()
	route := s.route
	for _, r := range s.run {
		if r.split == 0 {
			route[0].send(r.raw)
		} else {
			s.divide(r, route)
		}
		route = route[max(len(r.slots), 1):]
	}
	return true
}

func (s *scatter) assign(owner *peer, at slot.Slot) {
	i := slices.IndexFunc(s.parts, func(p *part) bool { return p.peer == owner })
	if i < 0 {
		i = len(s.parts)
		s.parts = slices.Grow(s.parts, 1)[:i+1]
		if s.parts[i] == nil {
			s.parts[i] = new(part)
		}
		p := s.parts[i]
		p.scatter, p.peer, p.carrier.part, p.carrier.conn = s, owner, p, s.conn
	}
	p := s.parts[i]
	p.slots, s.route = append(p.slots, at), append(s.route, p)
}

func (s *scatter) beginRound() {
	l, x := s.conn.loop, s.conn.linkContext()
	x.Flags |= forwarding.LinkSpan
	for _, p := range s.parts {
		p.link.batch = nil
		p.link.writeContext(&x)
		if s.validate {
			l.scratch = forwarding.AppendVersionRequest(l.scratch[:0], p.slots)
			p.send(l.scratch)
		}
	}
}

func (p *part) send(raw []byte) {
	p.link.write(raw)
	p.link.append(&p.carrier)
	p.scatter.pending++
}

// divide sends each shard the command with its own keys.
func (s *scatter) divide(r *request, route []*part) {
	l := s.conn.loop
	argv, step := l.words(r.raw), wordsPerKey(r.split)
	for i, p := range route[:len(r.slots)] {
		if len(p.argv) == 0 {
			p.argv = append(p.argv, argv[0])
		}
		p.argv = append(p.argv, argv[1+i*step:][:step]...)
	}
	for _, p := range s.parts {
		if len(p.argv) > 0 {
			l.scratch = resp.AppendCommand(l.scratch[:0], p.argv...)
			p.send(l.scratch)
			p.argv = p.argv[:0]
		}
	}
}

func (p *part) completed(res result) {
	s := p.scatter
	c := s.conn
	if c.closed {
		return
	}
	s.bytes += int64(res.size())
	c.account(int64(res.size()))
	switch {
	case res.reply == nil:
		p.failed, p.lost, p.reason = true, p.lost || res.lost, cmp.Or(p.reason, res.reason)
	case s.second:
		var same bool
		p.unread, same = bytes.CutPrefix(p.replies, res.reply)
		s.changed = s.changed || !same || res.reply[0] != ':'
	case s.run[0].read && s.bytes > s.maxBytes:
		p.failed = true // the other paths bound the replies
	default:
		p.replies = append(p.replies, res.reply...)
		for _, piece := range res.rest {
			p.replies = append(p.replies, piece...)
		}
		p.unread = p.replies
	}
	s.pending--
	if s.pending == 0 {
		s.endRound()
	}
}

func (s *scatter) endRound() {
	c, l := s.conn, s.conn.loop
	again := s.validate && !s.second
	failed := slices.ContainsFunc(s.parts, func(p *part) bool { return p.failed || again && p.link.closed })
	switch {
	case c.turn.waiting:
		s.awaitTurn()
	case failed && !s.run[0].read:
		s.keepDeclined(s.run[0])
	case failed && s.run[0].anyCopy && s.retriesOnCopies():
	case failed:
		for _, r := range s.run {
			r.tries = 0
		}
		fallthrough
	case s.changed:
		l.e.Stats.ReadConflicts.Inc()
	case again:
		s.second = true
		s.beginRound()
		return
	default:
		s.answer()
	}
	c.scatter = nil
	c.account(-s.bytes)
	s.recycle()
	l.refresh()
	c.advance()
}

func (s *scatter) answer() {
	route := s.route
	s.conn.retry.attempts = 0
	for _, r := range s.run {
		var res result
		if r.split == 0 {
			res.reply = route[0].next()
		} else {
			res.reply = s.merge(r, route[:len(r.slots)])
		}
		route, res.owned = route[max(len(r.slots), 1):], len(res.reply) >= bulkBytes // such buffers are not reused
		s.conn.noteReply(len(res.reply))
		s.conn.answer(r, res)
	}
}

// next takes one value from the replies.
func (p *part) next() (value []byte) {
	var scanner replyScanner
	n, _, _ := scanner.scan(p.unread) // the link has checked them
	value, p.unread = p.unread[:n], p.unread[n:]
	return value
}

// merge joins the shards' replies to a split request. route has the part of each key. An error of one shard is the reply.
func (s *scatter) merge(r *request, route []*part) []byte {
	l := s.conn.loop
	if len(s.run) == 1 {
		l.scratch = slices.Grow(l.scratch[:0], int(s.bytes)) // growing in steps would leave several copies as garbage
	}
	out := append(strconv.AppendInt(append(l.scratch[:0], '*'), int64(len(route)), 10), '\r', '\n')
	var refusal []byte
	var refused []*part
	var sum int64
	for _, p := range route {
		if !p.opened {
			line := p.unread[:bytes.IndexByte(p.unread, '\n')+1]
			p.opened, p.unread = true, p.unread[len(line):]
			if Reply(line).Err() != nil {
				refusal, refused = line, append(refused, p)
			}
			sum += integer(line)
		}
		if r.split == dist.ConcatByKey && !slices.Contains(refused, p) {
			out = append(out, p.next()...)
		}
	}
	for _, p := range s.parts {
		p.opened = false
	}
	if len(out) < bulkBytes {
		l.scratch = out
	} else {
		l.scratch = nil
	}
	switch {
	case refusal != nil:
		return refusal
	case r.split == dist.ConcatByKey:
		return out
	case r.split == dist.SumByKey:
		return appendInteger(out[:0], sum)
	}
	return append(out[:0], "+OK\r\n"...)
}

// integer returns the value of an integer reply, or 0 for any other.
func integer(reply []byte) (n int64) {
	if digits, ok := bytes.CutPrefix(reply, []byte(":")); ok {
		n, _ = strconv.ParseInt(string(bytes.TrimSpace(digits)), 10, 64)
	}
	return n
}

func appendInteger(dst []byte, n int64) []byte {
	return append(strconv.AppendInt(append(dst, ':'), n, 10), '\r', '\n')
}

// keepDeclined reduces a write to the keys whose shards have not run it, and leaves those to the handler.
func (s *scatter) keepDeclined(r *request) {
	c := s.conn
	if slices.ContainsFunc(s.parts, func(p *part) bool { return p.lost }) {
		c.closeInDoubt()
		return
	}
	for _, p := range s.parts {
		if Reply(p.replies).Err() != nil {
			c.answer(r, result{reply: p.replies})
			return
		}
		r.counted += integer(p.replies)
	}
	argv, step := c.loop.words(r.raw), wordsPerKey(r.split)
	left := [][]byte{argv[0]}
	for i, p := range s.route {
		if p.failed {
			left = append(left, argv[1+i*step:][:step]...)
		}
	}
	raw := resp.AppendCommand(nil, left...)
	c.account(int64(len(raw) - len(r.raw)))
	r.raw, r.spread = raw, true
}

func (s *scatter) recycle() {
	l := s.conn.loop
	if s.bytes > maxPooledScatterBytes || len(s.route) > maxQueued || l.scatters.len() >= maxPooledScatters {
		return
	}
	for _, p := range s.parts {
		clear(p.argv[:cap(p.argv)])
		*p = part{slots: p.slots[:0], argv: p.argv, replies: p.replies[:0]}
	}
	clear(s.run)
	*s = scatter{run: s.run[:0], parts: s.parts[:0], route: s.route[:0]}
	l.scatters.push(s)
}
