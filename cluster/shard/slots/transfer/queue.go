package transfer

import (
	"sync"

	"github.com/sextantdb/sextant/resp"
)

// Writes to the moving slots wait while more than this many bytes of them are queued.
const (
	copyBacklog    = 8 << 20
	handoffBacklog = 256 << 10
)

// spareBuffers is how many frame buffers are kept for reuse.
const spareBuffers = 4

// chunk is a frame of commands, or one large value that has yet to be encoded.
type chunk struct {
	db       int
	commands []byte
	large    *record

	changes    int   // bytes of commands that are forwarded writes
	keys, size int64 // the copied keys and their memory
}

// queue holds what the source has yet to send, and applies backpressure. Its limit moves by half of what is sent, so that
// throttled clients continue at half the speed of the link and the backlog still shrinks.
type queue struct {
	throttle func(on bool) // called under mu

	mu           sync.Mutex // guards the fields below
	chunks       []chunk
	spare        [][]byte
	backlog      int // sum of changes
	limit, floor int
	throttled    bool
	closed       bool
}

// tail returns the chunk for the next command. REQUIRES: mu, as do addCopy, addChange and regulate.
func (q *queue) tail(db int) *chunk {
	if n := len(q.chunks); n > 0 {
		if c := &q.chunks[n-1]; c.db == db && c.large == nil && len(c.commands) < frameBytes {
			return c
		}
	}
	c := chunk{db: db}
	if n := len(q.spare); n > 0 {
		c.commands, q.spare = q.spare[n-1], q.spare[:n-1]
	}
	q.chunks = append(q.chunks, c)
	return &q.chunks[len(q.chunks)-1]
}

func (q *queue) addCopy(db int, argv ...[]byte) {
	c := q.tail(db)
	c.commands = resp.AppendCommand(c.commands, argv...)
}

func (q *queue) addChange(db int, encoded []byte) {
	c := q.tail(db)
	c.commands, c.changes = append(c.commands, encoded...), c.changes+len(encoded)
	q.backlog += len(encoded)
	q.regulate()
}

func (q *queue) regulate() {
	if over := q.backlog > q.limit; over != q.throttled {
		q.throttled = over
		q.throttle(over)
	}
}

// take removes all chunks. The caller must pass each to done.
func (q *queue) take() (chunks []chunk) {
	q.mu.Lock()
	defer q.mu.Unlock()
	chunks, q.chunks = q.chunks, nil
	return chunks
}

func (q *queue) done(c *chunk) {
	c.large.release()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.backlog -= c.changes
	q.limit = max(q.floor, q.limit-c.changes/2)
	q.regulate()
	if c.commands != nil && cap(c.commands) <= 2*frameBytes && len(q.spare) < spareBuffers {
		q.spare = append(q.spare, c.commands[:0])
	}
	*c = chunk{}
}

// sentPiece lets throttled clients continue while a large value is ahead of their writes.
func (q *queue) sentPiece(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.throttled {
		q.limit += n / 2
		q.regulate()
	}
}

// converge makes the limit shrink toward a backlog that is quickly sent during the freeze.
func (q *queue) converge() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.floor, q.limit = handoffBacklog, min(q.limit, q.backlog+handoffBacklog)
}

func (q *queue) pending() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.backlog
}

func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.chunks {
		c.large.release()
	}
	q.chunks, q.backlog, q.closed = nil, 0, true
	q.regulate()
}
