package search

import (
	"errors"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
)

const (
	// A window aims at 1/windowShare of the memory for queries, up to maxWindowBytes. The first has up to firstWindowRows for
	// each shard, because the size of the rows is not known yet.
	windowShare     = 16
	maxWindowBytes  = 16 << 20
	firstWindowRows = 4096
	// A page ends before its COUNT at 1/pageShare of the memory for queries.
	pageShare = 4
	// maxSweepWindows bounds the time of one read during a sweep, which may find no row in the whole result. See ft.Stream.
	maxSweepWindows = 4

	errCursorRedefined resp.Error = "ERR The index has changed since the cursor was opened"
)

// pager fetches the rows of a cursor from the shards, one window at a time. It holds the command and the position of its
// ft.Stream. The owner of the cursor owns it.
type pager struct {
	stream   *ft.Stream
	def      *catalog.Index
	question question // its statistics are those of the first window, so that scores keep their order
	maxRows  int      // for each shard in the next window
	// minRows is the least that a sorted window asks of each shard. A window costs a pass over all matches, so each doubles the
	// last. The first covers only a page, so that a new cursor is small.
	minRows int
	// fittingRows is the limit of maxRows for rows of the size that was last measured, or 0 before that.
	fittingRows int
}

// bytes estimates the memory of the pager without the rows. The parsed command holds further copies of the arguments.
func (p *pager) bytes() int64 {
	const parsedArgumentBytes, copies = 128, 4
	n := p.stream.PositionBytes() + int64(len(p.question.Stats))
	for _, arg := range p.question.args {
		n += parsedArgumentBytes + copies*int64(len(arg))
	}
	return n + p.question.request.QueryBytes()
}

// openStream serves an aggregation whose cursor streams.
func (c *call) openStream(def *catalog.Index, q question) (err error) {
	if q.request.NeedsStats() {
		if q.Stats, err = c.gatherStats(def, q); err != nil {
			return err
		}
	}
	q.args, q.Client = cloneWords(q.args), c.client()
	p := &pager{stream: ft.NewStream(q.request), def: def, question: q, maxRows: firstWindowRows}
	k := c.newCursor(def, q.request, p.stream.Answer)
	k.pager = p
	err = c.fetchPage(k)
	k.budget.release()
	if err != nil {
		return err
	}
	return c.openCursor(k)
}

// resume prepares a pager for a read. The shards check the reader's present login, and the command that opened the cursor.
func (p *pager) resume(def *catalog.Index, reader *client) error {
	q := &p.question
	if reader != nil && q.Client != nil {
		q.Client.Login = reader.Login
	}
	if def.Digest == p.def.Digest {
		return nil
	}
	r, err := ft.ParseAggregate(def.Definition, q.args)
	if err != nil || !extends(def.Definition, p.def.Definition) || !p.stream.Replan(r) {
		return errCursorRedefined
	}
	p.def, q.request = def, r
	return nil
}

// nextQuestion returns the question for the stream's current pass, without a window.
func (p *pager) nextQuestion() (q question, err error) {
	q = p.question
	if p.stream.Sweeping() {
		q.args = q.request.UnsortedArgs(q.args)
		err = q.parse(p.def.Definition)
	}
	return q, err
}

// fetchPage fetches windows until the cursor has more than a page of rows, or all of them. If memory is short or a sweep is long, it
// settles for fewer. After an error the cursor has lost no row.
func (c *call) fetchPage(k *cursor) error {
	for sweeps := 0; k.pager != nil && k.answer.Len() <= k.page && sweeps < maxSweepWindows; {
		if k.pager.stream.Sweeping() {
			sweeps++
		}
		held := k.answer.Bytes()
		if held >= c.s.queryLimit()/pageShare || held >= smallQueryBytes && c.s.deps.WorkingRoom() < 0 {
			break
		}
		var rows int
		fetch := func() (err error) {
			rows, err = c.fetchWindow(k.pager, k.page+1-k.answer.Len())
			return err
		}
		err := fetch()
		if errors.Is(err, errContended) && rows == 1 && k.answer.Len() == 0 {
			err = c.withPriority(c.s.queries, fetch)
		}
		c.budget.release()
		switch short := errors.Is(err, errContended) || errors.Is(err, errQueryMemory) || errors.Is(err, ft.ErrResultSize); {
		case short && rows > 1:
			k.pager.maxRows = max(rows/8, 1)
		case short && k.answer.Len() > 0:
			return nil
		case err != nil:
			return err
		case k.pager.stream.Done():
			k.pager = nil
		}
		k.budget.set(k.bytes()) // the window has been within the limit
	}
	return nil
}

// fetchWindow adds about the wanted number of rows to the stream, and returns how many it has asked of each shard.
func (c *call) fetchWindow(p *pager, wanted int) (rows int, err error) {
	shards := 1
	if c.s.cluster != nil {
		shards = max(c.s.cluster.View().Size, 1)
	}
	q, err := p.nextQuestion()
	if err != nil {
		return 0, err
	}
	if shards > 1 {
		wanted = (wanted+wanted/4)/shards + 8
	}
	w := p.stream.Next(max(wanted, p.minRows), p.maxRows)
	q.Window = &w
	parts, err := c.gather(p.def, q)
	if err != nil {
		return w.Rows, err
	}
	results, err := resultsOf(q.request, parts)
	if err != nil {
		return w.Rows, err
	}
	c.budget.release() // Add counts the rows that it keeps
	if err = p.stream.Add(q.request, w, results, c.scope()); err != nil {
		return w.Rows, err
	}
	if n := int64(p.stream.Len()); n > 0 {
		fitting := min(c.s.queryLimit()/windowShare, maxWindowBytes) * n / p.stream.Bytes() / int64(shards)
		p.fittingRows = max(int(fitting), 1)
		if q.request.Sorted() {
			p.minRows = 2 * w.Rows
		}
	}
	if p.fittingRows > 0 {
		p.maxRows = min(2*p.maxRows, p.fittingRows)
	}
	return w.Rows, nil
}
