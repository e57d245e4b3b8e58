package feed

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

// goneAfter is how long a shard or the registration must be missing before that is a gap. One node's view can lag.
const goneAfter = 10 * time.Second

// collectFrom is the size of a value that is worth a garbage collection.
const collectFrom = 32 << 20

// chunk is a reply to CLUSTER ARCHIVE READ. It may end within a command.
type chunk struct {
	history   string
	committed int64 // the end of the journal when the primary was at tick now
	now       Tick
	data      []byte
	err       error // ends the stream
}

func readChunk(ctx context.Context, call callFunc, archive, shard string, at cut.Cursor, bytes int64) (chunk, error) {
	return requestChunk(ctx, call, "READ", archive, shard, at, bytes)
}

func requestChunk(ctx context.Context, call callFunc, action, archive, shard string, at cut.Cursor, bytes int64) (chunk, error) {
	v, err := call(ctx, "CLUSTER", "ARCHIVE", action, archive, at.History, decimal(at.Offset), decimal(bytes), shard)
	if reply, ok := errors.AsType[resp.Error](err); ok && reply.Code() == cut.GapCode {
		return chunk{}, &GapError{Shard: shard, Reason: strings.TrimPrefix(string(reply), cut.GapCode+" ")}
	} else if err != nil {
		return chunk{}, err
	} else if len(v.Elems) != 4 {
		return chunk{}, errors.New("malformed reply to CLUSTER ARCHIVE " + action)
	}
	return chunk{history: v.Elems[0].Text(), committed: v.Elems[1].Int, now: Tick(v.Elems[2].Int), data: v.Elems[3].Str}, nil
}

// stream is a window on one shard's journal. Its goroutine prefetches one chunk.
type stream struct {
	// Immutable.
	source *source
	shard  string
	chunks chan chunk
	stop   context.CancelFunc

	failure atomic.Pointer[string] // of the last request

	// Owned by the caller of Next.
	start, next cut.Cursor // of buf, and after the unit there
	buf         []byte
	last        chunk // without its data
	parser      parser
	parsedAt    int64 // the offset of parser.unit, or -1
}

func (s *source) openStream(shard string, at cut.Cursor) *stream {
	ctx, stop := context.WithCancel(s.lifetime)
	st := &stream{source: s, shard: shard, chunks: make(chan chunk), stop: stop, start: at, parsedAt: -1}
	st.parser.init(s.keys)
	s.workers.Go(func() { st.fetch(ctx, at) })
	return st
}

// close accepts a nil stream.
func (s *stream) close() {
	if s != nil {
		s.stop()
	}
}

func (s *stream) fetch(ctx context.Context, at cut.Cursor) {
	primary, replica := s.source.cluster.remote(), s.source.cluster.remote()
	defer primary.Disconnect()
	defer replica.Disconnect()
	for {
		c, err := s.request(ctx, primary, replica, at)
		c.err = err
		select {
		case s.chunks <- c:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
		at.History, at.Offset = c.history, at.Offset+int64(len(c.data))
	}
}

// request repeats a read on the shard's current primary until it succeeds or cannot succeed.
func (s *stream) request(ctx context.Context, primary, replica *session.Remote, at cut.Cursor) (c chunk, err error) {
	for seen := time.Now(); ctx.Err() == nil; sleep.For(ctx, retryInterval) {
		found := s.source.lookup.Load()
		addr, exists := found.primaries[s.shard]
		switch {
		case errors.Is(found.err, errUnregistered):
			err, exists = errUnregistered, false
		case !exists:
			err, exists = errors.New("the shard has left the cluster"), found.err != nil
		case addr == "":
			err = errors.New("the shard has no primary")
		default:
			attempt, cancel := s.whilePrimary(ctx, addr)
			c, err = readChunk(attempt, caller(primary, addr, readTimeout), s.source.archive, s.shard, at, s.source.chunkBytes.Load())
			if gap, ok := errors.AsType[*GapError](err); ok {
				c, err = s.readFromReplicas(attempt, caller(primary, addr, readTimeout), replica, at, gap)
				exists = false // bounds the wait for a replica that does not answer
			}
			cancel()
		}
		if _, gap := errors.AsType[*GapError](err); err == nil || gap || session.Rejected(err) {
			s.failure.Store(nil)
			return c, err
		}
		s.failure.Store(new(err.Error()))
		if exists {
			seen = time.Now()
		} else if time.Since(seen) > goneAfter {
			return c, &GapError{Shard: s.shard, Reason: err.Error()}
		}
	}
	return c, ctx.Err()
}

// readFromReplicas reads a range that the primary lacks, for example because it restarted before its promotion. The primary
// confirms that the range is a committed part of its history. The error is gap unless another attempt may succeed.
func (s *stream) readFromReplicas(ctx context.Context, primary callFunc, replica *session.Remote, at cut.Cursor, gap *GapError) (chunk, error) {
	addrs, failure := slices.Clone(s.source.lookup.Load().replicas[s.shard]), error(gap)
	if i := slices.Index(addrs, replica.Addr); i > 0 { // prefer the open connection
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	for _, addr := range addrs {
		c, err := requestChunk(ctx, caller(replica, addr, goneAfter), "RETAINED", s.source.archive, s.shard, at, s.source.chunkBytes.Load())
		if err == nil {
			data, end := c.data, cut.Cursor{History: c.history, Offset: at.Offset + int64(len(c.data))}
			if c, err = readChunk(ctx, primary, s.source.archive, s.shard, end, 0); err == nil {
				c.data = data
				return c, nil
			}
		}
		if _, lacks := errors.AsType[*GapError](err); !lacks && !session.Rejected(err) {
			failure = fmt.Errorf("%s; reading from a replica: %w", gap.Reason, err)
		}
	}
	return chunk{}, failure
}

// whilePrimary returns a context that ends soon after another node has replaced addr.
func (s *stream) whilePrimary(ctx context.Context, addr string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	s.source.workers.Go(func() {
		for sleep.For(ctx, lookupInterval) {
			if s.source.lookup.Load().primaries[s.shard] != addr {
				cancel()
			}
		}
	})
	return ctx, cancel
}

// continues is false if the shard has retired and joined again at another point.
func (s *stream) continues(at cut.Cursor) bool { return at == s.start || at == s.next }

func (s *stream) discard(to cut.Cursor) {
	n := to.Offset - s.start.Offset
	s.buf, s.start = s.buf[n:], to
	if n > maxChunk { // the rest must not keep a large unit alive
		s.buf, s.parsedAt = append([]byte(nil), s.buf...), -1
		s.parser.init(s.source.keys)
	}
}

// extend appends a chunk. It reserves the missing bytes of a large value at once, after freeing the previous one.
func (s *stream) extend(data []byte, missing int) {
	if len(s.buf) == 0 {
		s.buf = data
		return
	}
	if missing > max(cap(s.buf)-len(s.buf), maxChunk) {
		if missing > collectFrom {
			debug.FreeOSMemory()
		}
		s.buf = slices.Grow(s.buf, missing+maxChunk)
	}
	s.buf = append(s.buf, data...)
}

// unit waits for the unit at a cursor, or until the journal is known to end there for all of tick.
func (s *stream) unit(ctx context.Context, at cut.Cursor, tick Tick) (*cut.Unit, error) {
	u := &s.parser.unit
	if s.parsedAt != at.Offset {
		s.parsedAt = -1
		if err := s.parse(ctx, at, tick); err != nil {
			return nil, err
		}
		u.End.History, u.Now = s.last.history, s.last.now
		if !u.Idle {
			s.parsedAt = at.Offset
		}
	}
	if at == s.start {
		s.next = u.End
	}
	return u, nil
}

func (s *stream) parse(ctx context.Context, at cut.Cursor, tick Tick) error {
	for s.parser.begin(at); ; {
		rest := s.buf[at.Offset-s.start.Offset:]
		switch done, err := s.parser.scan(rest); {
		case err != nil:
			return &GapError{Shard: s.shard, Reason: err.Error()}
		case done:
			return nil
		case len(rest) == 0 && at.Offset == s.last.committed && s.last.now > tick:
			s.parser.unit.Idle = true
			return nil
		}
		s.noteWait(tick)
		select {
		case s.last = <-s.chunks:
		case <-ctx.Done():
			return ctx.Err()
		}
		if s.last.err != nil {
			return s.last.err
		}
		if tick != math.MaxInt64 && s.last.now+cut.MaxSkew < tick { // one tick would collect all writes until the clock is back
			return &GapError{Shard: s.shard, Reason: "its clock is more than 30 seconds behind the archive"}
		}
		s.extend(s.last.data, s.parser.awaited()-len(rest))
		s.last.data = nil
	}
}

func (s *stream) noteWait(tick Tick) {
	reason := "it is slow to answer, or its clock is behind"
	if tick == math.MaxInt64 {
		reason = "it has not applied a decided transaction"
	}
	if w := s.source.waiting.Load(); w == nil || w.stream != s || w.reason != reason {
		s.source.waiting.Store(&wait{s, time.Now(), reason})
	}
}
