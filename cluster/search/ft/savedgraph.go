package ft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sextantdb/sextant/store/value"
)

// A saved graph has the links of the HNSW fields, but no vectors and no documents. It only spares the search for each vector's
// neighbors: a saved element whose vector is gone or has changed is restored as a deleted one, and Maintain repairs the graph around
// it. docs/internals/formats.md has the format.

const (
	graphMagic = "sextant-graphs-1"
	// A graph is worth saving from minSavedVectors, and again once one element in unsavedShare has changed.
	minSavedVectors, unsavedShare = 1000, 32
	// A saved graph is not used if more than one element in staleShare is gone, because the repairs would cost too much.
	staleShare = 5
	// graphStep is the number of elements that one hold of vectorIndex.mu saves, checks or restores.
	graphStep      = 128
	maxGraphLayers = 17
)

// ErrGraphThawed ends WriteGraphs if the writer could not keep the graphs frozen.
var ErrGraphThawed = errors.New("too many vectors have changed meanwhile")

var (
	errGraphDamaged = errors.New("the file is damaged or has an unknown format")

	graphChecksum = crc32.MakeTable(crc32.Castagnoli)
)

// graphState says what may change a graph. Unless it is live, its elements keep their IDs and links.
type graphState uint8

const (
	liveGraph      graphState = iota
	awaitingGraph             // empty, until RestoreGraphs
	restoringGraph            // has a part of the saved elements, so it may not be connected
	savingGraph               // from FreezeGraphs to ThawGraphs, or until too much work has accumulated
)

// Unsaved reports whether the graphs have changed enough to be saved. Only the writer may call it.
func (x *Index) Unsaved() (due bool) {
	for _, v := range x.vectors {
		if v.state != liveGraph || v.behind {
			return false
		}
		due = due || v.graph.Len() >= minSavedVectors && v.unsaved*unsavedShare >= v.graph.Len()
	}
	return due
}

// FreezeGraphs prepares WriteGraphs. Only the writer may call it. REQUIRES: Unsaved.
func (x *Index) FreezeGraphs() {
	for _, v := range x.graphs() {
		v.mu.Lock()
		v.state, v.unsaved = savingGraph, 0
		v.mu.Unlock()
	}
}

// ThawGraphs undoes FreezeGraphs. Only the writer may call it.
func (x *Index) ThawGraphs() {
	for _, v := range x.graphs() {
		v.mu.Lock()
		v.state = liveGraph
		v.mu.Unlock()
	}
}

// WriteGraphs writes the argument of DecodeGraphs. It holds no lock while it writes.
func (x *Index) WriteGraphs(w io.Writer) error {
	sum, b := crc32.New(graphChecksum), []byte(graphMagic)
	for _, v := range x.graphs() {
		for next, more := 0, true; more; next += graphStep {
			var err error
			if b, more, err = v.appendElements(b, next); err != nil {
				return err
			}
			if _, err = io.MultiWriter(w, sum).Write(b); err != nil {
				return err
			}
			b = b[:0]
		}
	}
	_, err := w.Write(binary.LittleEndian.AppendUint32(nil, sum.Sum32()))
	return err
}

func (v *vectorIndex) appendElements(b []byte, first int) (_ []byte, more bool, err error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if v.state != savingGraph {
		return b, false, ErrGraphThawed
	} else if first == 0 {
		b = appendInt(b, v.graph.Len())
	}
	for id := value.VectorID(first); int(id) < min(first+graphStep, v.graph.Len()); id++ {
		b = binary.LittleEndian.AppendUint64(appendBytes(b, v.graph.Name(id)), xxh3.Hash(v.graph.Record(id)))
		b = appendInt(b, v.graph.Level(id)+1)
		for layer := range v.graph.Level(id) + 1 {
			links := v.graph.Links(id, layer)
			earlier, _ := slices.BinarySearch(links, id)
			b = appendInt(b, earlier)
			for _, to := range links[:earlier] {
				b = appendInt(b, int(to))
			}
		}
	}
	return b, first+graphStep < v.graph.Len(), nil
}

// savedGraph reads the elements of one field.
type savedGraph struct {
	decoder
	size int // in bytes
	left int // elements

	// The last element.
	name  []byte
	hash  uint64 // of its record
	links [][]value.VectorID
}

func (g *savedGraph) next() {
	g.left--
	g.name = g.text()
	if b := g.take(8); b != nil {
		g.hash = binary.LittleEndian.Uint64(b)
	}
	layers := g.integer(maxGraphLayers)
	g.require(layers > 0 && len(g.name) >= ordinalBytes)
	g.links = slices.Grow(g.links[:0], layers)[:layers]
	for layer := range g.links {
		g.links[layer] = g.links[layer][:0]
		for range g.integer(min(len(g.rest), 4*value.VectorMaxM)) {
			g.links[layer] = append(g.links[layer], value.VectorID(g.integer(value.VectorMaxLen)))
		}
	}
}

// findUnlinked returns the unlinked vector that equals the last element of g. REQUIRES: v.mu, or the caller is the writer.
func (v *vectorIndex) findUnlinked(g *savedGraph) (value.VectorID, bool) {
	set, id, found := v.findName(g.name)
	return id, found && set == v.unlinked && xxh3.Hash(set.Record(id)) == g.hash
}

// SavedGraphs has a graph or nil for each HNSW field.
type SavedGraphs []*savedGraph

// DecodeGraphs checks the output of WriteGraphs, and returns the graphs that match the present vectors closely enough. It returns nil
// if none does. The result aliases b.
func (x *Index) DecodeGraphs(b []byte) (SavedGraphs, error) {
	end := len(b) - crc32.Size
	if end < len(graphMagic) || !bytes.HasPrefix(b, []byte(graphMagic)) || crc32.Checksum(b[:end], graphChecksum) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, errGraphDamaged
	}
	var saved SavedGraphs
	g, usable := savedGraph{decoder: decoder{rest: b[len(graphMagic):end]}}, false
	for _, v := range x.graphs() {
		g.left = g.integer(min(len(g.rest), value.VectorMaxLen))
		// A repeated element counts as stale, because it would be restored as a deleted one.
		start, current := &savedGraph{decoder: g.decoder, left: g.left}, map[uint64]struct{}{}
		for g.left > 0 && g.err == nil {
			v.mu.RLock()
			for i := 0; i < graphStep && g.left > 0; i++ {
				g.next()
				if _, found := v.findUnlinked(&g); found {
					current[xxh3.Hash(g.name)] = struct{}{}
				}
			}
			v.mu.RUnlock()
		}
		start.size = len(start.rest) - len(g.rest)
		if start.left == 0 || (start.left-len(current))*staleShare > start.left {
			start = nil
		}
		saved, usable = append(saved, start), usable || start != nil
	}
	if !g.require(len(g.rest) == 0) {
		return nil, errGraphDamaged
	} else if !usable {
		return nil, nil
	}
	return saved, nil
}

// RestoreGraphs lets Maintain restore the result of DecodeGraphs, which may be nil, and then link the other vectors. Only the first
// call after StartBuild has an effect. Only the writer may call it.
func (x *Index) RestoreGraphs(saved SavedGraphs) {
	for i, v := range x.graphs() {
		v.mu.Lock()
		if v.state == awaitingGraph {
			v.buildLinks = v.backlog()
			v.state = liveGraph
			if saved != nil && saved[i] != nil {
				v.state, v.saved = restoringGraph, saved[i]
			}
		}
		v.mu.Unlock()
	}
}

func (v *vectorIndex) restoreStep() {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.saved
	v.turnCost = stepCost
	for i := 0; i < graphStep && g.left > 0; i++ {
		g.next()
		if id, found := v.findUnlinked(g); found {
			v.graph.AddLinked(g.name, v.unlinked.Record(id), v.unlinked.Attributes(id), g.links)
			v.finishLinkLocked(id)
			continue
		}
		// Until its removal, searches pass through the element, so it takes the position of a neighbor.
		v.record = append(v.record[:0], make([]byte, v.recordBytes)...)
		if near := g.links[0]; len(near) > 0 && int(near[0]) < v.graph.Len() {
			copy(v.record, v.graph.Record(near[0]))
		}
		v.graph.AddLinked(v.unusedName(), v.record, make([]byte, attributeBytes), g.links)
		v.names.add(v.entry(v.graph, lastID(v.graph)))
		v.deleteLocked(lastID(v.graph))
	}
	if g.left == 0 {
		v.state, v.saved = liveGraph, nil
	}
}

// unusedName returns a name that no vector of a key can have.
func (v *vectorIndex) unusedName() []byte {
	v.unusedNames++
	return append(binary.BigEndian.AppendUint64(nil, v.unusedNames), bytes.Repeat([]byte{0xff}, ordinalBytes)...)
}
