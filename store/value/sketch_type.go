package value

import "github.com/sextantdb/sextant/store/internal/pool"

var (
	bloomDescriptor    = sketchDescriptor("MBbloom--", "BF.LOADCHUNK", infoView("BF.INFO"))
	cuckooDescriptor   = sketchDescriptor("MBbloomCF", "CF.LOADCHUNK", infoView("CF.INFO"))
	countMinDescriptor = sketchDescriptor("CMSk-TYPE", "CMS.LOADCHUNK", infoView("CMS.INFO"))
	tDigestDescriptor  = sketchDescriptor("TDIS-TYPE", "TDIGEST.LOADCHUNK", infoView("TDIGEST.INFO"))
	topKDescriptor     = sketchDescriptor("TopK-TYPE", "TOPK.LOADCHUNK", View{
		Unit: "item", Read: "TOPK.LIST", Options: []string{"WITHCOUNT"}, Paging: Whole, Columns: []string{"Item", "Count"},
	})
)

func sketchDescriptor(name, loadChunk string, view View) descriptor {
	return descriptor{TypeInfo: TypeInfo{Name: name, View: view}, operations: sketchType{loadChunk}, redisType: redisModuleType}
}

func infoView(command string) View {
	return View{Unit: "field", Read: command, Paging: Whole, Columns: []string{"Field", "Value"}}
}

// sketchType serves all probabilistic types. Only small Bloom filters are payloads.
type sketchType struct {
	loadChunk string // the command that takes a header or a chunk
}

func (sketchType) compactLen(_ Encoding, payload []byte) int { return len(payload) }
func (sketchType) blocks(o Object) pool.Collection           { return o.(Sketch) }
func (sketchType) repack(o Object) Object                    { return o }
func (sketchType) digest(v *Value, d digester)               { v.Sketch().Digest(d.add) }

func (t sketchType) rebuild(v *Value, e *CommandEncoder) {
	if e.restoreSmall(v) {
		return
	}
	s := v.Object.(Sketch)
	emit := func(position int64, data []byte, parts int) {
		e.begin(t.loadChunk)
		e.addInt(position)
		e.addStable(data)
		e.parts = parts
		e.flush()
	}
	parts := func(position int64, data []byte) int {
		if position < 0 { // an item of a top-k list, which Len excludes
			return 0
		}
		return len(data)
	}
	zeros := s.Len() // that the header stands for
	for position, data := range s.Chunks() {
		zeros -= parts(position, data)
	}
	emit(1, s.Header(), zeros)
	for position, data := range s.Chunks() {
		emit(position, data, parts(position, data))
		if e.err != nil {
			return
		}
	}
}
