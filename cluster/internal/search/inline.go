package search

import (
	"bytes"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/search/ft"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
)

// This file answers the small queries of a standalone server on the client's event loop, because leaving the loop costs more than they
// do. An attempt never waits for a lock, and gives up before it has used a client's turn. Its memory is small, and free by its end.

const (
	maxInlineRequestBytes  = 16 << 10
	maxInlineDocumentBytes = 64 << 10
	maxInlineTime          = 500 * time.Microsecond

	// The parser has no deadline, so these bound its input: a query's text, and the text with its parameters in place.
	maxInlineQueryBytes    = 1 << 10
	maxInlineExpandedBytes = 32 << 10

	// inlinePauseMs is how long the queries of an index skip the attempt after one has met a large document.
	inlinePauseMs = 1000
)

// inlineAttempt tries a command while the dispatcher holds some stripes for it. If it reports false, it has had no effect, and the
// command runs on a goroutine, which also finds any error again.
type inlineAttempt func(c *call, held *store.Txn) (answered bool)

// parsedRequest is a request with the definition that it was parsed for.
type parsedRequest struct {
	def     *catalog.Index
	request *ft.Request
}

// runInline reports whether it has answered the command. The reply needs no awaitCommit: if replies wait for commits, the dispatcher
// holds all stripes, and delays it.
func (c *call) runInline(host *command.Ctx, attempt inlineAttempt, size int) bool {
	c.args = c.argv[1:]
	mark := c.out.Len()
	if attempt == nil || c.s.cluster != nil || size > maxInlineRequestBytes || !attempt(c, host.Txn) {
		return false
	}
	if c.s.deps.Partial() { // see finish
		c.out.Truncate(mark)
		host.Fail(resp.ErrBusyScript)
	}
	return true
}

// searchInline answers a KNN query whose filter passes few documents.
func (c *call) searchInline(held *store.Txn) bool {
	if !mayParseInline(c.args) {
		return false
	}
	def, err := c.find(c.args[0], "")
	if err != nil {
		return false
	}
	x := c.s.indexer.current.Load().byDigest[def.Digest]
	if x == nil || !x.isBuilt() || x.predecessor.Load() != nil || !x.queue.idle() {
		return false
	}
	if since := held.Now() - x.largeDocumentMs.Load(); since >= 0 && since < inlinePauseMs {
		return false
	}
	r, err := ft.ParseSearch(def.Definition, c.args)
	if err != nil {
		return false
	}
	c.parsed = parsedRequest{def, r}
	loader := &inlineLoader{held: held}
	sc := ft.Scope{Now: held.Now(), Deadline: time.Now().Add(maxInlineTime), Load: loader.load, Reserve: loader.reserve}
	result, ok := x.RunInline(r, sc)
	if loader.large {
		x.largeDocumentMs.Store(held.Now())
	}
	if !ok || x.isRetired() {
		return false
	}
	loader.reserved = 0 // Merge counts the rows that it keeps
	answer, err := r.Merge([]*ft.Result{result}, sc)
	if err == nil {
		answer.Write(c.out)
	}
	return err == nil
}

func mayParseInline(args [][]byte) bool {
	query, longest := args[1], 0
	for _, arg := range args {
		longest = max(longest, len(arg))
	}
	short := len(query) <= maxInlineQueryBytes && bytes.Count(query, []byte("$"))*longest <= maxInlineExpandedBytes
	return short && bytes.Contains(query, []byte("=>"))
}

// inlineLoader gives an inline search its documents and its memory.
type inlineLoader struct {
	held     *store.Txn
	own      store.Txn
	reserved int64
	large    bool // it has refused a document for its size
}

// load implements ft.Scope.Load. It skips a document that is locked or large, which ends an inline search.
func (l *inlineLoader) load(key []byte, read func(ft.Source)) {
	t, keys, now := l.held, l.held.Store(), l.held.Now()
	if sl := keys.Slot(key); !t.Holds(sl) {
		t = &l.own
		if !t.TryBegin(keys, now, sl) {
			return
		}
		defer t.End()
		t.ExpectReads()
	}
	e, found := peek(t, key)
	l.large = found && e.MemoryUsage()+e.SavedBytes() > maxInlineDocumentBytes
	if found && !l.large {
		read(sourceOf(e, now))
	}
}

// reserve implements ft.Scope.Reserve.
func (l *inlineLoader) reserve(bytes int64) error {
	l.reserved += bytes
	if l.reserved > smallQueryBytes {
		return errQueryMemory
	}
	return nil
}
