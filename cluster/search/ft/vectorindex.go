package ft

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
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
	field       *Field       // immutable
	seed        maphash.Seed // immutable
	recordBytes int          // immutable

	// The writer changes the sets under mu, and reads them without it. No other lock is taken under mu.
	mu       sync.RWMutex
	graph    value.Vectors
	unlinked value.Vectors // all vectors of a FLAT field, and those that wait for Maintain
	names    keyTable      // has positions in place of versions; the sets find a name only by binary search
	replaced *replacement  // the empty end of a list
	deleted  int           // elements of the graph with version 0
	turnCost int           // of the writer's last turn under mu; see vectorSearch.yield
	state    graphState

	// Owned by the writer.
	removals    []string    // the names of the deleted elements, and of some that were written again
	saved       *savedGraph // the elements that remain to be restored, or nil
	unsaved     int         // elements linked or removed since the graph was saved
	unusedNames uint64
	behind      bool // see lagVectors
	buildLinks  int  // the backlog at RestoreGraphs, less the vectors linked since then

	// The writer's scratch memory.
	floats       []float32
	name, record []byte
}

// replacement is a key whose vector has changed. Only the searches that were running then keep it alive.
type replacement struct {
	key  []byte
	next *replacement
}

func (o *vectorOptions) config() value.VectorConfig {
	c := value.VectorConfig{Dim: o.dim, M: max(o.m, value.VectorMinM)}
	if o.graph && c.Dim >= quantizedDim {
		c.Quantization = value.VectorInt8
	}
	return c
}

// linkBytes estimates how much a vector grows when it is linked.
func (o *vectorOptions) linkBytes() int {
	if !o.graph {
		return 0
	}
	return 8 * o.config().M
}

func newVectorIndex(f *Field) *vectorIndex {
	c := f.vector.config()
	v := &vectorIndex{field: f, seed: maphash.MakeSeed(), graph: value.NewVectors(c), unlinked: value.NewVectors(c), replaced: new(replacement)}
	for _, set := range [...]value.Vectors{v.graph, v.unlinked} {
		switch f.vector.metric {
		case metricL2:
			set.UseL2()
		case metricIP:
			set.UseInnerProduct()
		}
	}
	v.recordBytes = len(v.graph.Encode(nil, make([]float32, c.Dim)))
	return v
}

func (v *vectorIndex) size() int64 {
	return v.graph.MemBytes() + v.unlinked.MemBytes() + int64(v.names.bytes)
}

// pendingBytes is the memory of the links that the unlinked vectors will get, and of the saved graph that is being restored.
func (v *vectorIndex) pendingBytes() int64 {
	n := v.backlog() * v.field.vector.linkBytes()
	if v.saved != nil {
		n = max(n, v.saved.size)
	}
	return int64(n)
}

func (v *vectorIndex) reclaimable() int64 {
	return v.graph.MemBytes() / int64(max(v.graph.Len(), 1)) * int64(v.deleted)
}

const ordinalBytes, attributeBytes = 4, 10

// find looks up a vector of a key, and leaves the element's name in name.
func (v *vectorIndex) find(name *[]byte, key []byte, ordinal int) (value.Vectors, value.VectorID, bool) {
	*name = binary.BigEndian.AppendUint32(append((*name)[:0], key...), uint32(ordinal))
	return v.findName(*name)
}

func (v *vectorIndex) findName(name []byte) (value.Vectors, value.VectorID, bool) {
	for position := range v.names.versions(maphash.Bytes(v.seed, name)) {
		set, id := v.at(position)
		if bytes.Equal(set.Name(id), name) {
			return set, id, true
		}
	}
	return value.Vectors{}, 0, false
}

// at returns the element at a position from names.
func (v *vectorIndex) at(position uint64) (value.Vectors, value.VectorID) {
	return [...]value.Vectors{v.unlinked, v.graph}[position>>32-1], value.VectorID(position)
}

// entry returns what names holds for an element.
func (v *vectorIndex) entry(set value.Vectors, id value.VectorID) (hash, position uint64) {
	position = 1<<32 | uint64(id)
	if set == v.graph {
		position += 1 << 32
	}
	return maphash.Bytes(v.seed, set.Name(id)), position
}

func lastID(set value.Vectors) value.VectorID { return value.VectorID(set.Len() - 1) }

// encode appends the records of a document's vectors. It changes only floats, so any goroutine may call it.
func (v *vectorIndex) encode(records []byte, floats *[]float32, doc *Document) []byte {
	for input, blob := range doc.values {
		if input == v.field.id {
			*floats = decodeVector(&v.field.vector, *floats, blob)
			records = slices.Grow(records, v.recordBytes)
			records = append(records, v.graph.Encode(records[len(records):], *floats)...)
		}
	}
	return records
}

// put replaces the vectors of a key with a result of encode.
func (v *vectorIndex) put(key []byte, at slot.Slot, records []byte, version uint64) {
	attributes := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint64(make([]byte, 0, attributeBytes), version), at)
	v.mu.Lock()
	defer v.mu.Unlock()
	v.turnCost = 0
	if v.state == savingGraph && v.backlog()+v.deleted > lagVectors+v.graph.Len()/16 {
		v.state = liveGraph // a slow disk must not let the work accumulate
	}
	ordinal, changed := 0, false
	for record := range slices.Chunk(records, v.recordBytes) {
		set, id, found := v.find(&v.name, key, ordinal)
		if found && isDeleted(set, id) {
			v.deleted--
		}
		ordinal++
		switch {
		case !found:
		case bytes.Equal(set.Record(id), record):
			set.SetAttributes(id, attributes)
			continue
		case set == v.graph && v.state != liveGraph:
			v.names.remove(v.entry(set, id))
			set.Rename(id, v.unusedName())
			v.names.add(v.entry(set, id))
			v.deleteLocked(id)
		default:
			v.removeLocked(set, id)
		}
		v.unlinked.AddRecord(v.name, record, attributes, 0)
		v.names.add(v.entry(v.unlinked, lastID(v.unlinked)))
		changed = changed || found
	}
	if changed {
		*v.replaced = replacement{bytes.Clone(key), new(replacement)}
		v.replaced = v.replaced.next
	}
	for i := 0; i < ordinal && len(v.removals) > 0 && v.state == liveGraph; i++ { // so that deleted elements cannot accumulate
		v.removeNextLocked()
	}
	for ; ; ordinal++ {
		switch set, id, found := v.find(&v.name, key, ordinal); {
		case !found || isDeleted(set, id):
			return
		case set == v.unlinked:
			v.removeLocked(set, id)
		default:
			v.deleteLocked(id)
		}
	}
}

// deleteLocked hides an element of the graph until its removal.
func (v *vectorIndex) deleteLocked(id value.VectorID) {
	v.graph.SetAttributes(id, make([]byte, attributeBytes))
	v.deleted, v.removals = v.deleted+1, append(v.removals, string(v.graph.Name(id)))
}

func isDeleted(set value.Vectors, id value.VectorID) bool {
	version, _ := decodeAttributes(set.Attributes(id))
	return version == 0
}

func (v *vectorIndex) removeLocked(set value.Vectors, id value.VectorID) {
	if set == v.graph {
		v.turnCost, v.unsaved = v.turnCost+int(set.PutCost(4*set.M)), v.unsaved+1
	}
	last := lastID(set) // it takes the place of id
	v.names.remove(v.entry(set, id))
	if id != last {
		v.names.remove(v.entry(set, last))
	}
	set.Remove(id)
	if id != last {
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
	v.removals[0], v.removals = "", v.removals[1:]
	if len(v.removals) == 0 {
		v.removals = nil
	}
}

func decodeAttributes(b []byte) (version uint64, s slot.Slot) {
	return binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint16(b[8:])
}
