package search

import (
	"encoding/binary"
	"time"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file is the shard's side of a scatter. A brief question is a form of FT._SHARD that asks for all slots of a primary. It arrives
// over a shared link, so the shard answers it on the event loop or replies with null. docs/internals/formats.md has the encoding.

const (
	briefVersion = 1 // the first byte, with which no JSON header begins
	// briefFixedBytes is the size of the version, the digests of the slots and the key groups, the database, the flags and the login.
	briefFixedBytes = 1 + 8 + 8 + 4 + 1 + 1

	// briefTime bounds a search or a merge on an event loop.
	briefTime = 300 * time.Microsecond
)

// The flags of a brief question.
const (
	briefAggregate = 1 << iota
	briefHasClient
)

func isBrief(header []byte) bool { return len(header) > 0 && header[0] == briefVersion }

// appendBrief leaves the slots to setBriefSlots. REQUIRES: q.Groups is set.
func (q *question) appendBrief(b []byte) []byte {
	var flags byte
	var who client
	if q.Aggregate {
		flags |= briefAggregate
	}
	if q.Client != nil {
		flags, who = flags|briefHasClient, *q.Client
	}
	b = binary.LittleEndian.AppendUint64(append(b, briefVersion), 0)
	b = binary.LittleEndian.AppendUint64(b, *q.Groups)
	b = append(binary.LittleEndian.AppendUint32(b, uint32(q.DB)), flags, byte(who.Login))
	for _, field := range [...][]byte{[]byte(q.Op), []byte(q.Digest), who.User, []byte(who.Command), q.Stats} {
		b = append(binary.AppendUvarint(b, uint64(len(field))), field...)
	}
	return b
}

func setBriefSlots(header []byte, digest uint64) { binary.LittleEndian.PutUint64(header[1:], digest) }

// parseBrief returns the digest of the slots. The question aliases the header.
func (q *question) parseBrief(header []byte) (slots uint64, ok bool) {
	if len(header) < briefFixedBytes {
		return 0, false
	}
	var fields [5][]byte
	rest := header[briefFixedBytes:]
	for i := range fields {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return 0, false
		}
		fields[i], rest = rest[n:][:size], rest[n:][size:]
	}
	flags, login := header[briefFixedBytes-2], header[briefFixedBytes-1]
	q.Op, q.Digest, q.Aggregate, q.Fold = operation(fields[0]), string(fields[1]), flags&briefAggregate != 0, true
	q.Groups, q.DB = new(binary.LittleEndian.Uint64(header[9:])), int(binary.LittleEndian.Uint32(header[17:]))
	if flags&briefHasClient != 0 {
		q.Client = &client{User: fields[2], Login: forwarding.Login(login), Command: string(fields[3])}
	}
	if len(fields[4]) > 0 {
		q.Stats = fields[4]
	}
	return binary.LittleEndian.Uint64(header[1:]), len(rest) == 0
}

// answerBrief replies with the encoded result, or with null. If replies wait for commits, the dispatcher holds all stripes and delays it.
func (c *call) answerBrief(held *store.Txn, size int) {
	mark, q := c.out.Len(), question{args: c.argv[2:]}
	own := c.s.coverageOf(c.s.cluster.View())
	slots, valid := q.parseBrief(c.argv[1])
	q.Slots = own.list
	reply := func(result []byte) bool {
		c.out.Bulk(result)
		return len(result) <= maxScatterBytes
	}
	answered := false
	switch {
	case !valid || slots != own.digest || size > 2*maxInlineRequestBytes:
	case !c.permits([]string{""}, acl.Read) || c.checkClient(&q) != nil:
	case q.Op == opSeries:
		answered = c.answerSeriesInline(&q, held, reply)
	case q.Op == opRun || q.Op == opStats:
		answered = c.s.withSlotsInline(&q, func(slots *slot.Set) bool { return c.searchInline(&q, held, slots, reply) })
	}
	if !answered || c.s.deps.Partial() {
		c.out.Truncate(mark)
		c.out.Null()
	}
}

// searchInline passes the encoded result of a short search to use. It reports false if the search would have to wait, or has failed.
func (c *call) searchInline(q *question, held *store.Txn, slots *slot.Set, use func(result []byte) bool) bool {
	x := c.s.indexer.current.Load().byDigest[q.Digest]
	if x == nil || !x.isBuilt() || x.queue.regrouped() || !x.queue.idle() {
		return false
	}
	defer held.SelectDB(held.DB())
	held.SelectDB(0)
	var own store.Txn
	contended := false
	load := func(key []byte, read func(ft.Source)) {
		t := held
		if at := c.s.deps.Store.Slot(key); !held.Holds(at) {
			t = &own
			contended = contended || !own.TryBegin(c.s.deps.Store, held.Now(), at)
			if contended {
				return
			}
			own.ExpectReads()
			defer own.End()
		}
		if e, found := peek(t, key); found {
			read(sourceOf(e, held.Now()))
		}
	}
	var p part
	sc := ft.Scope{Slots: slots, Now: held.Now(), Deadline: time.Now().Add(briefTime), OnLoop: true, Load: load, Reserve: reserveBrief()}
	if c.evaluate(x, q, sc, &p) != nil || contended || x.isRetired() {
		return false
	}
	p.encode()
	return use(p.encoded)
}
