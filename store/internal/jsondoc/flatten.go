package jsondoc

import "encoding/binary"

// maxFlatBytes bounds a result of Flatten, because a read of a compressed payload decodes all of it, and an edit may encode all of it.
// The bound is on the result and not on the tree, whose size depends on its edits, so that a copy is flattened like the original.
const maxFlatBytes = 4 << 10

// Flattens reports whether the document is small enough to try Flatten.
func (d *Doc) Flattens() bool { return d.MemBytes() <= 4*maxFlatBytes }

// Flatten returns the document as a payload, in dst if that has the capacity. Its inline values may exceed maxInline; an edit moves
// those on its path back to chunks. Flatten reports false if the payload is too large, or if a large container has more than
// chunkEntries entries, because a lookup in it would become slower. REQUIRES: d.Flattens().
func (d *Doc) Flatten(dst []byte) (payload []byte, ok bool) {
	payload, ok = appendFlat(dst[:0], d.Root())
	return payload, ok && len(payload) <= maxFlatBytes
}

func appendFlat(dst []byte, v Node) (_ []byte, ok bool) {
	switch {
	case v.selfContained():
		return append(dst, v.b...), true
	case v.Kind() == String:
		return appendInlineText(dst, v.Text()), true
	case v.isLarge() && v.Len() > chunkEntries:
		return dst, false
	}
	start := len(dst)
	dst = appendEmpty(dst, v.Kind())
	for it := v.Entries(0); it.Next(); {
		if it.object {
			dst = appendInlineText(dst, it.Name)
		}
		dst, ok = appendFlat(dst, it.Value)
		if !ok || len(dst) > maxFlatBytes {
			return dst, false
		}
	}
	binary.LittleEndian.PutUint16(dst[start+1:], uint16(len(dst)-start-headerBytes))
	binary.LittleEndian.PutUint16(dst[start+3:], uint16(v.Len()))
	return dst, true
}
