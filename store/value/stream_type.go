package value

import (
	"strconv"

	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value/internal/stream"
)

var streamDescriptor = descriptor{
	TypeInfo: TypeInfo{
		Name: "stream",
		View: View{Length: "XLEN", Unit: "message", Read: "XRANGE", Paging: ByID, Columns: []string{"ID", "Fields"}},
	},
	operations: streamType{},
	redisType:  6,
}

type streamType struct{}

func (streamType) compactLen(Encoding, []byte) int { panic("value: a stream has no compact encoding") }

func (streamType) blocks(o Object) pool.Collection {
	if s, ok := o.(*StreamLog); ok {
		return s.Stream
	}
	return nil
}

func (streamType) repack(o Object) Object { return &StreamLog{stream.Repack(o.(*StreamLog).Stream)} }

// digest leaves out what Redis does not replicate exactly: delivery times and counts, read counters and idle consumers.
func (streamType) digest(v *Value, d digester) {
	s := v.Object.(*StreamLog)
	var buf []byte
	addID := func(id StreamID) {
		buf = strconv.AppendUint(append(strconv.AppendUint(buf[:0], id.Ms, 10), '.'), id.Seq, 10)
		d.add(buf)
	}
	for it := s.Range(StreamID{}, StreamMaxID, false); it.Next(); {
		addID(it.ID)
		for range it.N {
			field, val := it.Field()
			d.add(field)
			d.add(val)
		}
	}
	if !d.exact() {
		return
	}
	addID(s.Last)
	for _, g := range s.Groups() {
		group := []byte(g.Name)
		d.begin()
		d.add(group)
		addID(g.Last)
		d.end()
		for _, owner := range g.Consumers() {
			consumer := []byte(g.Consumer(owner).Name)
			for p := g.Walk(StreamID{}, owner); p.Next(); {
				d.begin()
				d.add(group)
				d.add(consumer)
				addID(p.ID)
				d.end()
			}
		}
	}
}

// rebuild sends the consumer groups as a payload, because no command recreates a pending entry whose message was deleted.
func (streamType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	s := v.Object.(*StreamLog)
	e.restoreHeader(v)
	for it := s.Range(StreamID{}, StreamMaxID, false); e.err == nil && it.Next(); {
		e.begin("XADD")
		e.extend(it.ID.Append(e.buf))
		for range it.N {
			e.add(it.Field())
		}
		e.parts = 1
		e.flush()
	}
	e.begin("XSETID")
	e.extend(s.Last.Append(e.buf))
	e.addText("ENTRIESADDED")
	e.addInt(int64(s.Added))
	e.addText("MAXDELETEDID")
	e.extend(s.MaxDeleted.Append(e.buf))
	e.flush()
}
