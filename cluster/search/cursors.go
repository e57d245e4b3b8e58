package search

import (
	"cmp"
	"errors"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

const (
	maxCursors    = 1024
	maxCursorIdle = 5 * time.Minute
	defaultPage   = 1000

	// An id is a hash of its node and a random number. It fits a JavaScript number.
	nodeBits, serialBits = 20, 32

	errNoCursor resp.Error = "Cursor not found"
)

// errSortedCursorSize is not an OOM error, because a client repeats the read after one of those.
func errSortedCursorSize(limit int64) resp.Error {
	return resp.Errorf("ERR The sorted cursor has outgrown its memory limit of %d MB and was closed. It remembers every row that it has "+
		"delivered. Export without SORTBY, or in several ranges of the sort field", limit>>20)
}

// cursor holds the rows of an aggregation that have been fetched and not read. It is guarded by cursors.mu while it is in cursors.open,
// and otherwise owned by the command that has removed it.
type cursor struct {
	user, index string
	answer      *ft.Answer
	pager       *pager // nil once all rows have been fetched
	page        int
	idle        time.Duration
	timer       *time.Timer
	budget      budget
	lastUsed    time.Time
	reclaimed   error // why TrimCursors has freed answer and pager
}

func (k *cursor) bytes() int64 {
	if k.pager == nil {
		return k.answer.Bytes()
	}
	return k.answer.Bytes() + k.pager.bytes()
}

type cursors struct {
	mu   sync.Mutex
	open map[int64]*cursor // guarded by mu
}

// count returns the number of an index's cursors, or of all if def is nil.
func (all *cursors) count(def *catalog.Index) (n int64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, k := range all.open {
		if def == nil || k.index == def.Name {
			n++
		}
	}
	return n
}

// take removes a cursor, or returns nil.
func (all *cursors) take(id int64, user, index string) *cursor {
	all.mu.Lock()
	defer all.mu.Unlock()
	k := all.open[id]
	if k == nil || k.user != user || k.index != index {
		return nil
	}
	k.timer.Stop()
	delete(all.open, id)
	return k
}

// put stores a cursor under id, or under the next free one.
func (all *cursors) put(id int64, k *cursor) int64 {
	all.mu.Lock()
	defer all.mu.Unlock()
	for all.open[id] != nil {
		id++
	}
	all.open[id], k.lastUsed = k, time.Now()
	k.timer = time.AfterFunc(k.idle, func() {
		if expired := all.take(id, k.user, k.index); expired != nil {
			expired.budget.release()
		}
	})
	return id
}

func nodeTag(id bus.NodeID) int64 {
	return int64(crc32.ChecksumIEEE([]byte(id.String())) % (1 << nodeBits))
}

func (c *call) userName() string {
	if c.user == nil {
		return ""
	}
	return c.user.Name
}

func (c *call) newCursor(def *catalog.Index, r *ft.Request, answer *ft.Answer) *cursor {
	return &cursor{
		user: c.userName(), index: def.Name, answer: answer, budget: budget{s: c.s, part: &c.s.memory.cursors},
		page: cmp.Or(r.CursorCount, defaultPage), idle: min(cmp.Or(r.CursorIdle, maxCursorIdle), maxCursorIdle),
	}
}

// openCursor admits a cursor whose memory is not counted yet, and writes its first page.
func (c *call) openCursor(k *cursor) error {
	stays := k.answer.Len() > k.page || k.pager != nil
	if stays && c.s.cursors.count(nil) >= maxCursors {
		return resp.Errorf("ERR the number of cursors exceeds the limit of %d", maxCursors)
	}
	c.budget.release()
	kept := k.bytes()
	if k.pager != nil { // the first page leaves at once
		kept -= k.answer.Bytes() * int64(min(k.page, k.answer.Len())) / int64(max(k.answer.Len(), 1))
	}
	err := c.admitResult(kept)
	if err == nil && stays {
		err = c.admitCursor(k)
	}
	if err != nil {
		return err
	}
	id := 1 + rand.Int64N(1<<(serialBits-1))
	if c.s.cluster != nil {
		id |= nodeTag(c.s.cluster.View().Self) << serialBits
	}
	c.writePage(id, k)
	return nil
}

// readCursor writes the next page. If it fails, the cursor stays open at the same position, unless it can never continue.
func (c *call) readCursor(id int64, k *cursor, def *catalog.Index, reader *client) error {
	if k.reclaimed != nil {
		return k.reclaimed
	}
	if k.pager != nil && k.answer.Len() <= k.page {
		if err := k.pager.resume(def, reader); err != nil {
			k.budget.release()
			return err
		}
		defer c.limit(k.pager.question.request.Timeout)()
		var err error
		if k.answer.Len() == 0 && k.pager.question.request.Sorted() { // it keeps a hash for each delivered row
			if limit := c.s.cursorLimit(); k.bytes() > limit {
				k.budget.release()
				return errSortedCursorSize(limit)
			}
			err = c.awaitGrowth(k)
		}
		if err == nil {
			err = c.fetchPage(k)
		}
		if err != nil {
			c.s.cursors.put(id, k)
			return err
		}
	}
	c.writePage(id, k)
	return nil
}

func (c *call) writePage(id int64, k *cursor) {
	c.out.Array(2)
	k.answer.WriteNext(c.out, k.page)
	if k.answer.Len() == 0 && k.pager == nil {
		k.budget.release()
		c.out.Int(0)
		return
	}
	k.budget.set(k.bytes())
	c.out.Int(c.s.cursors.put(id, k))
}

// cursor serves FT.CURSOR. Behind a load balancer, the cursor may be on another node.
func (c *call) cursor() error {
	_, err := c.find(c.args[1], "")
	if err != nil {
		return err
	}
	if err = c.useCursor(c.userName(), c.client(), c.args); c.s.cluster == nil {
		return err
	}
	defer c.limit(0)()
	id, _ := value.ParseInt(c.args[2])
	nodes := c.s.cluster.View().Nodes
	for i := 0; i < len(nodes) && errors.Is(err, errNoCursor); i++ {
		if n := &nodes[i]; !n.Myself && nodeTag(n.ID) == id>>serialBits {
			s := &subquery{node: n.ID}
			c.send(s, question{Op: opCursor, User: []byte(c.userName()), args: c.args}, nil)
			var reply []byte
			if reply, err = c.reply(s); err == nil {
				c.out.Raw(reply)
			}
		}
	}
	return err
}

// useCursor runs "READ|DEL index id [COUNT n]" on this node.
func (c *call) useCursor(user string, reader *client, args [][]byte) error {
	read, page, valid := command.Is(args[0], "READ"), int64(0), len(args) == 3
	if len(args) == 5 && command.Is(args[3], "COUNT") {
		page, valid = value.ParseInt(args[4])
	}
	if !valid || page < 0 || !read && !command.Is(args[0], "DEL") {
		return resp.ErrSyntax
	}
	def := c.s.catalog().Find(string(args[1]))
	if def == nil {
		return errNoCursor
	}
	id, _ := value.ParseInt(args[2])
	switch k := c.s.cursors.take(id, user, def.Name); {
	case k == nil:
		return errNoCursor
	case read:
		k.page = cmp.Or(int(min(page, math.MaxInt32)), k.page)
		return c.readCursor(id, k, def, reader)
	default:
		k.budget.release()
		c.out.OK()
	}
	return nil
}
