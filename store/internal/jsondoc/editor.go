package jsondoc

import "slices"

// Editor changes a document. An edit copies the inline containers on its path and at most one chunk, plus the values that it
// adds. Those must belong to another document, such as that of a Builder. The caller enforces MaxDepth.
type Editor struct {
	Doc *Doc

	buf []byte
}

// change appends the replacement of old to buf.
type change func(buf []byte, old Node) []byte

// edit applies a change to the value at a location, if that exists.
func (e *Editor) edit(at Location, apply change) {
	const keptBytes = 64 << 10
	e.buf = e.rewrite(e.buf[:0], e.Doc.Root(), at, apply)
	e.Doc.root = append(e.Doc.root[:0], e.buf...)
	if cap(e.buf) > keptBytes {
		e.buf = nil
	}
}

func (e *Editor) rewrite(buf []byte, v Node, at Location, apply change) []byte {
	if len(at) == 0 {
		return apply(buf, v)
	}
	k, rest := at.cut()
	p, ok := v.locate(k)
	if !ok {
		return append(buf, v.b...)
	}
	return e.replaceChild(buf, v, p, func(buf []byte, child Node) []byte { return e.rewrite(buf, child, rest, apply) })
}

// replaceChild appends the container v with a change applied to the value at p.
func (e *Editor) replaceChild(buf []byte, v Node, p place, apply change) []byte {
	child := Node{e.Doc, p.entries[p.value:p.end]}
	if !v.isLarge() {
		return e.spliceInline(buf, v, p.value, p.end, 0, func(buf []byte) []byte { return apply(buf, child) })
	}
	start := len(buf)
	buf = apply(buf, child)
	if !slices.Equal(buf[start:], child.b) {
		v.large().splice(p, p.value, p.end, buf[start:], 0)
	}
	return append(buf[:start], v.b...)
}

// spliceInline appends the inline container v with bytes start to end of its content replaced by what insert appends.
func (e *Editor) spliceInline(buf []byte, v Node, start, end, delta int, insert func([]byte) []byte) []byte {
	var c container
	entries := v.b[headerBytes:]
	buf = append(insert(append(c.open(buf, v.Kind()), entries[:start]...)), entries[end:]...)
	c.count = v.Len() + delta
	return c.close(e.Doc, buf)
}

func insertNothing(buf []byte) []byte { return buf }

// Set replaces the value at a location, or adds it to the object that the location leads into. It reports false if there is
// neither such a value nor such an object.
func (e *Editor) Set(at Location, v Node) (done bool) {
	replace := func(buf []byte, old Node) []byte {
		done = true
		e.Doc.release(old.b)
		return e.Doc.appendCopy(buf, v)
	}
	if len(at) == 0 {
		e.edit(at, replace)
		return true
	}
	parent, k := at.cutLast()
	e.edit(parent, func(buf []byte, old Node) []byte {
		if p, ok := old.locate(k); ok {
			return e.replaceChild(buf, old, p, replace)
		}
		done = k.named && old.Kind() == Object
		if !done {
			return append(buf, old.b...)
		}
		return e.appendEntries(buf, old, 1, func(buf []byte) []byte { return e.Doc.appendCopy(appendInlineText(buf, k.name), v) })
	})
	return done
}

func (e *Editor) appendEntries(buf []byte, v Node, n int, entries func([]byte) []byte) []byte {
	if !v.isLarge() {
		end := len(v.b) - headerBytes
		return e.spliceInline(buf, v, end, end, n, entries)
	}
	start := len(buf)
	buf = entries(buf)
	v.large().push(buf[start:])
	return append(buf[:start], v.b...)
}

// Delete removes the value at a location, if there is one. As in Redis, the last member of an object takes the place of a
// removed one. REQUIRES: at is not the root.
func (e *Editor) Delete(at Location) {
	parent, k := at.cutLast()
	e.edit(parent, func(buf []byte, old Node) []byte {
		p, ok := old.locate(k)
		if !ok {
			return append(buf, old.b...)
		}
		e.Doc.release(p.entries[p.value:p.end])
		switch {
		case !old.isLarge() && k.named && p.end < len(p.entries):
			last := skipEntries(p.entries, Object, old.Len()-1)
			return e.spliceInline(buf, old, p.entry, len(p.entries), -1, func(buf []byte) []byte {
				return append(append(buf, p.entries[last:]...), p.entries[p.end:last]...)
			})
		case !old.isLarge():
			return e.spliceInline(buf, old, p.entry, p.end, -1, insertNothing)
		case k.named:
			old.large().removeMember(k.name)
		default:
			old.large().splice(p, p.entry, p.end, nil, -1)
		}
		return e.appendUnlessEmpty(buf, old)
	})
}

// appendUnlessEmpty appends a large container, or frees it and appends an inline one if it has no entries.
func (e *Editor) appendUnlessEmpty(buf []byte, v Node) []byte {
	if v.Len() > 0 {
		return append(buf, v.b...)
	}
	e.Doc.release(v.b)
	return appendEmpty(buf, v.Kind())
}

// Insert adds elements to the array at a location. REQUIRES: 0 <= index <= its length.
func (e *Editor) Insert(at Location, index int, values []Node) {
	entries := func(buf []byte) []byte {
		for _, v := range values {
			buf = e.Doc.appendCopy(buf, v)
		}
		return buf
	}
	e.edit(at, func(buf []byte, old Node) []byte {
		p, ok := old.locate(key{index: index})
		switch {
		case !ok:
			return e.appendEntries(buf, old, len(values), entries)
		case !old.isLarge():
			return e.spliceInline(buf, old, p.entry, p.entry, len(values), entries)
		}
		start := len(buf)
		buf = entries(buf)
		old.large().splice(p, p.entry, p.entry, buf[start:], len(values))
		return append(buf[:start], old.b...)
	})
}

// Remove deletes n elements of the array at a location, starting at index. REQUIRES: they exist.
func (e *Editor) Remove(at Location, index, n int) {
	e.edit(at, func(buf []byte, old Node) []byte {
		if old.isLarge() {
			old.large().removeElements(index, n)
			return e.appendUnlessEmpty(buf, old)
		}
		entries := old.b[headerBytes:]
		start := skipEntries(entries, Array, index)
		end := start + skipEntries(entries[start:], Array, n)
		e.Doc.releaseElements(entries[start:end])
		return e.spliceInline(buf, old, start, end, -n, insertNothing)
	})
}

// AppendText extends the string at a location.
func (e *Editor) AppendText(at Location, text []byte) {
	e.edit(at, func(buf []byte, old Node) []byte {
		if !old.isLarge() {
			return e.Doc.appendString(buf, slices.Concat(old.Text(), text))
		}
		old.large().push(text)
		return append(buf, old.b...)
	})
}

// Merge applies a merge patch, RFC 7396, to the value at a location.
func (e *Editor) Merge(at Location, patch Node) { e.merge(slices.Clip(at), patch) }

func (e *Editor) merge(at Location, patch Node) {
	if patch.Kind() != Object {
		e.Set(at, patch)
		return
	}
	if e.Doc.Root().At(at).Kind() != Object {
		e.Set(at, Node{b: appendEmpty(nil, Object)})
	}
	for it := patch.Entries(0); it.Next(); {
		if member := at.with(key{name: it.Name, named: true}); it.Value.Kind() == Null {
			e.Delete(member)
		} else {
			e.merge(member, it.Value)
		}
	}
}
