package ft

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"sync"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// quantizedDim is the dimension from which a graph stores one byte per component.
const quantizedDim = 128

// vectorIndex finds candidates by approximate distance. The exact vectors are only in the documents.
//
// An element's name is the key followed by the vector's number within the document. Its attributes are the document's version and
// slot, so a write that keeps the vector does not change the graph. A deleted element of the graph has version 0 until Maintain
// removes it, because repairing the graph is too slow for expiry and eviction.
type vectorIndex struct {
	field *Field       // immutable
	seed  maphash.Seed // immutable

	// The writer changes the sets under mu, and reads them without it. No other lock is taken under mu.
	mu       sync.RWMutex
	graph    value.Vectors
	unlinked value.Vectors // all vectors of a FLAT field, and those that wait for Maintain
	names    keyTable      // has positions in place of versions; the sets find a name only by binary search
	replaced *replacement  // the empty end of a list
	deleted  int           // elements of the graph with version 0
	turnCost int           // of the writer's last turn under mu; see vectorSearch.yield

	removals []string // the names of the deleted elements, and of some that were written again; owned by the writer

	// The writer's scratch memory.
	floats       []float32
	name, record []byte
}

// replacement is a key whose vector has changed. Only the searches that were running then keep it alive.
type replacement struct {
	key  []byte
	next *replacement
}

func newVectorIndex(f *Field) *vectorIndex {
	c := value.VectorConfig{Dim: f.vector.dim, M: max(f.vector.m, value.VectorMinM)}
	if f.vector.graph && c.Dim >= quantizedDim {
		c.Quantization = value.VectorInt8
	}
	v := &vectorIndex{field: f, seed: maphash.MakeSeed(), graph: value.NewVectors(c), unlinked: value.NewVectors(c), replaced: new(replacement)}
	for _, set := range [...]value.Vectors{v.graph, v.unlinked} {
		switch f.vector.metric {
		case metricL2:
			set.UseL2()
		case metricIP:
			set.UseInnerProduct()
		}
	}
	return v
}

func (v *vectorIndex) size() int64 {
	return v.graph.MemBytes() + v.unlinked.MemBytes() + int64(v.names.bytes)
}

func (v *vectorIndex) reclaimable() int64 {
	return v.graph.MemBytes() / int64(max(v.graph.Len(), 1)) * int64(v.deleted)
}

const ordinalBytes, attributeBytes = 4, 10

// find looks up a vector of a key, and leaves the element's name in name.
func (v *vectorIndex) find(name *[]byte, key []byte, ordinal int) (value.Vectors, value.VectorID, bool) {
	*name = binary.BigEndian.AppendUint32(append((*name)[:0], key...), uint32(ordinal))
	for position := range v.names.versions(maphash.Bytes(v.seed, *name)) {
		set, id := [...]value.Vectors{v.unlinked, v.graph}[position>>32-1], value.VectorID(position)
		if bytes.Equal(set.Name(id), *name) {
			return set, id, true
		}
	}
	return value.Vectors{}, 0, false
}

// entry returns what names holds for an element.
func (v *vectorIndex) entry(set value.Vectors, id value.VectorID) (hash, position uint64) {
	if position = 1<<32 | uint64(id); set == v.graph {
		position += 1 << 32
	}
	return maphash.Bytes(v.seed, set.Name(id)), position
}

func lastID(set value.Vectors) value.VectorID { return value.VectorID(set.Len() - 1) }

// put replaces the vectors of a key.
func (v *vectorIndex) put(doc *Document, version uint64) {
	attributes := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint64(make([]byte, 0, attributeBytes), version), doc.slot)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.turnCost = 0
	ordinal, changed := 0, false
	for input, blob := range doc.values {
		if input != v.field.id {
			continue
		}
		v.floats = decodeVector(&v.field.vector, v.floats, blob)
		v.record = v.graph.Encode(v.record, v.floats)
		set, id, found := v.find(&v.name, doc.key, ordinal)
		if found && isDeleted(set, id) {
			v.deleted--
		}
		if ordinal++; found && bytes.Equal(set.Record(id), v.record) {
			set.SetAttributes(id, attributes)
			continue
		} else if found {
			v.removeLocked(set, id)
		}
		v.unlinked.AddRecord(v.name, v.record, attributes, 0)
		v.names.add(v.entry(v.unlinked, lastID(v.unlinked)))
		changed = changed || found
	}
	if changed {
		*v.replaced = replacement{bytes.Clone(doc.key), new(replacement)}
		v.replaced = v.replaced.next
	}
	for range min(ordinal, len(v.removals)) { // so that deleted elements cannot accumulate
		v.removeNextLocked()
	}
	for ; ; ordinal++ {
		switch set, id, found := v.find(&v.name, doc.key, ordinal); {
		case !found || isDeleted(set, id):
			return
		case set == v.unlinked:
			v.removeLocked(set, id)
		default:
			set.SetAttributes(id, make([]byte, attributeBytes))
			v.deleted, v.removals = v.deleted+1, append(v.removals, string(v.name))
		}
	}
}

func isDeleted(set value.Vectors, id value.VectorID) bool {
	version, _ := decodeAttributes(set.Attributes(id))
	return version == 0
}

func (v *vectorIndex) removeLocked(set value.Vectors, id value.VectorID) {
	if set == v.graph {
		v.turnCost += int(set.PutCost(4 * set.M))
	}
	last := lastID(set) // it takes the place of id
	if v.names.remove(v.entry(set, id)); id != last {
		v.names.remove(v.entry(set, last))
	}
	if set.Remove(id); id != last {
		v.names.add(v.entry(set, id))
	}
}

// removeNextLocked consumes an entry of removals.
func (v *vectorIndex) removeNextLocked() {
	if id, found := v.graph.Find([]byte(v.removals[0])); found && isDeleted(v.graph, id) {
		v.deleted--
		v.removeLocked(v.graph, id)
	}
	v.turnCost += lookupCost
	if v.removals[0], v.removals = "", v.removals[1:]; len(v.removals) == 0 {
		v.removals = nil
	}
}

func decodeAttributes(b []byte) (version uint64, s slot.Slot) {
	return binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint16(b[8:])
}

// backlog is the number of vectors that are not in the graph yet.
func (v *vectorIndex) backlog() int {
	if !v.field.vector.graph {
		return 0
	}
	return v.unlinked.Len()
}

// maintain removes deleted vectors from the graph and links new ones for about a millisecond. It reports whether more remain.
func (v *vectorIndex) maintain() bool {
	const stepCost = 8 << 20
	if v.backlog()+len(v.removals) == 0 {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for v.turnCost = 0; v.turnCost < stepCost && len(v.removals) > 0; {
		v.removeNextLocked()
	}
	for effort := v.field.vector.buildEffort; v.turnCost < stepCost && v.backlog() > 0; v.turnCost += int(v.graph.PutCost(effort)) {
		id := lastID(v.unlinked)
		v.graph.AddRecord(v.unlinked.Name(id), v.unlinked.Record(id), v.unlinked.Attributes(id), effort)
		v.names.add(v.entry(v.graph, lastID(v.graph)))
		v.removeLocked(v.unlinked, id)
	}
	return v.backlog()+len(v.removals) > 0
}
