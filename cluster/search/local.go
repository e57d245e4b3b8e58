package search

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	errBuilding    resp.Error = "LOADING The search index is being built"
	errIndexMemory resp.Error = "OOM The search index does not fit into maxmemory"
	errRedefined   resp.Error = "TRYAGAIN The search index has changed"

	// buildTimeout is how long one attempt waits for a build. FT.INFO then reports the progress of a new index.
	buildTimeout  = 250 * time.Millisecond
	maxListedKeys = 10000
)

// operation is what a command needs from each shard.
type operation string

const (
	opRun    operation = "run"
	opStats  operation = "stats"
	opInfo   operation = "info"
	opTags   operation = "tags"
	opKeys   operation = "keys"
	opSpell  operation = "spell"
	opCursor operation = "cursor"
	opSeries operation = "series" // a label query, whose args begin with its name
)

// question is an operation on one index. Its exported fields travel between nodes; see docs/internals/formats.md.
type question struct {
	Op        operation  `json:"op"`
	Digest    string     `json:"digest,omitempty"`
	Aggregate bool       `json:"aggregate,omitempty"`
	Stats     []byte     `json:"stats,omitempty"`
	TimeoutMs int64      `json:"timeout_ms"`
	Slots     slotList   `json:"slots,omitempty"`
	Side      side       `json:"side,omitempty"`
	Except    [][]byte   `json:"except,omitempty"`    // the keys that the source has answered for
	User      []byte     `json:"user,omitempty"`      // of opCursor
	MaxBytes  int64      `json:"max_bytes,omitempty"` // if positive, opKeys stops once the encoded keys reach it
	Client    *client    `json:"client,omitempty"`
	Groups    *uint64    `json:"groups,omitempty"` // the digest of the key groups
	Window    *ft.Window `json:"window,omitempty"` // of a cursor
	DB        int        `json:"db,omitempty"`     // of opSeries
	Fold      bool       `json:"fold,omitempty"`   // see timeseries.Scope.Fold

	args       [][]byte     // of the client's command
	request    *ft.Request  // parsed from args, or nil
	spelling   *ft.Spelling // likewise, for opSpell
	caller     *caller      // Client as this node's user, if that user lacks some permission
	cannotWait bool         // it runs on an event loop
}

// part is one node's answer for some slots.
type part struct {
	Slots   slotList            `json:"slots,omitempty"`
	Open    map[string]slotList `json:"open,omitempty"`    // the slots that migrate key by key, by the id of their target
	Covered [][]byte            `json:"covered,omitempty"` // see question.Except
	Info    *ft.Info            `json:"info,omitempty"`
	Names   [][]byte            `json:"names,omitempty"` // tags or keys
	More    bool                `json:"more,omitempty"`  // opKeys stopped before the last key

	node    bus.NodeID
	encoded []byte     // statistics, or the result of another node
	result  *ft.Result // on the node that computed it
}

// encode replaces a result by its encoding.
func (p *part) encode() {
	if p.result != nil {
		p.encoded, p.result = p.result.Encode(), nil
	}
}

func (q *question) parse(d *ft.Definition) (err error) {
	if q.Aggregate {
		q.request, err = ft.ParseAggregate(d, q.args)
	} else {
		q.request, err = ft.ParseSearch(d, q.args)
	}
	return err
}

// awaitIndex returns x or its predecessor, once it has all earlier writes to the slots. nil stands for all slots.
func (c *call) awaitIndex(x *index, q *question, slots *slot.Set) (*index, error) {
	n := c.s.indexer
	if c.txn != nil {
		c.txn.ReportKeys()
	}
	// A predecessor cannot list the keys, because it also has those with an invalid value in an added field.
	old := x.predecessor.Load()
	if old != nil && q.Op != opKeys && !n.isSmall() && !slices.ContainsFunc(x.def.Fields[len(old.def.Fields):], q.mayUse) {
		if err := old.queue.awaitWrites(c.ctx, slots); err != errRedefined {
			return old, err
		}
	}
	switch {
	case x.isBuilt():
	case c.txn == nil:
		select {
		case <-x.built:
		case <-x.queue.closed:
		case <-c.ctx.Done():
		case <-time.After(buildTimeout):
		}
	case c.replayed || n.isSmall():
		return x, n.buildNow(c.ctx, c.txn, x, true)
	}
	switch {
	case x.isBuilt() || q.Op == opInfo && !x.rebuild && (!n.isSmall() || n.stalled.Load()):
		return x, x.queue.awaitWrites(c.ctx, slots)
	case n.stalled.Load():
		return nil, errIndexMemory
	}
	return nil, errBuilding
}

// scope returns a Scope for one goroutine. Its loads neither expire nor touch keys.
func (c *call) scope() ft.Scope {
	t, now := c.txn, time.Now().UnixMilli()
	if t == nil {
		t = new(store.Txn)
	} else {
		now = t.Now()
	}
	deadline, _ := c.ctx.Deadline()
	return ft.Scope{Now: now, Deadline: deadline, Done: c.ctx.Done(), Reserve: c.budget.reserve, Load: func(key []byte, read func(ft.Source)) {
		if c.txn == nil {
			t.BeginKey(c.s.deps.Store, now, key)
			t.ExpectReads()
			defer t.End()
		}
		if e, found := peek(t, key); found {
			read(sourceOf(e, now))
		}
	}}
}

// peek looks a key up, and neither expires nor touches it.
func peek(t *store.Txn, key []byte) (store.Entry, bool) {
	defer t.SetView(t.View())
	t.SetView(store.ViewReplica)
	return t.Lookup(key, store.NoTouch|store.NoStats)
}

// answer runs a question on this node's index.
func (c *call) answer(q *question, sc ft.Scope, p *part) error {
	if q.Op == opSeries {
		return c.answerSeries(q, sc, p)
	}
	latest := c.s.indexer.current.Load().byDigest[q.Digest]
	if latest == nil {
		return errRedefined
	}
	x, err := c.awaitIndex(latest, q, sc.Slots)
	if err != nil {
		return err
	}
	if x != latest { // the request must be parsed with the predecessor's definition
		q = new(*q)
		q.request, q.spelling = nil, nil
	}
	if q.Op == opInfo { // before the count, so that a complete index never reports an earlier one
		progress := c.s.indexer.progress(latest)
		p.Info = &ft.Info{Indexing: progress < 1, Progress: progress}
	}
	if c.txn != nil {
		return c.evaluate(x, q, sc, p)
	}
	err = c.s.turns.run(sc, func(sc ft.Scope) error { return c.evaluate(x, q, sc, p) })
	if x.isRetired() { // its keys may have been flushed meanwhile
		return errRedefined
	} else if err != nil || q.Op == opStats {
		return err
	}
	return c.awaitCommit()
}

// awaitCommit waits until an answer may reveal the writes so far.
func (c *call) awaitCommit() error {
	err := c.s.deps.Commit(c.ctx)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return resp.ErrClusterDown
	}
	return err
}

func (c *call) evaluate(x *index, q *question, sc ft.Scope, p *part) (err error) {
	var stats *ft.Stats
	if q.request == nil && (q.Op == opRun || q.Op == opStats) {
		err = q.parse(x.Definition())
	}
	if err == nil && q.Stats != nil {
		stats, err = ft.DecodeStats(q.Stats)
	}
	request := q.request
	if err == nil && q.Op == opRun && q.Window != nil {
		request, err = request.Within(*q.Window)
	}
	switch {
	case err != nil:
	case q.Op == opRun:
		p.result, err = x.Run(request, sc, stats)
	case q.Op == opStats:
		if stats, err = x.Stats(q.request, sc); err == nil {
			p.encoded = stats.Encode()
		}
	case q.Op == opSpell:
		p.encoded, err = spell(x, q, sc)
	case q.Op == opInfo:
		p.Info.Add(x.Info(sc))
	case q.Op == opTags && len(q.args) == 2:
		var tags []string
		tags, err = x.TagValues(string(q.args[1]), sc)
		for _, tag := range tags {
			p.Names = append(p.Names, []byte(tag))
		}
	case q.Op == opKeys:
		var size int64
		for key := range x.Keys(sc) {
			p.More = c.txn == nil && len(p.Names) == maxListedKeys || q.MaxBytes > 0 && size >= q.MaxBytes
			if p.More {
				break
			}
			p.Names = append(p.Names, key)
			size += int64(base64.StdEncoding.EncodedLen(len(key)) + len(`"",`))
		}
	default:
		err = resp.ErrSyntax
	}
	return err
}

// slotList is a set of slots in a message, as pairs of a first and a last slot.
type slotList [][2]slot.Slot

func listOf(s *slot.Set) (l slotList) {
	for _, r := range s.Ranges() {
		l = append(l, [2]slot.Slot{r.First, r.Last})
	}
	return l
}

// set ignores invalid ranges.
func (l slotList) set() (s slot.Set) {
	for _, r := range l {
		if r[0] <= r[1] && r[1] < slot.Count {
			s.AddRange(slot.Range{First: r[0], Last: r[1]})
		}
	}
	return s
}

// digest identifies the list among the nodes.
func (l slotList) digest() uint64 {
	var b []byte
	for _, r := range l {
		b = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(b, r[0]), r[1])
	}
	sum := sha256.Sum256(b)
	return binary.LittleEndian.Uint64(sum[:])
}

func intersect(s, other *slot.Set) {
	for i := range s {
		s[i] &= other[i]
	}
}
