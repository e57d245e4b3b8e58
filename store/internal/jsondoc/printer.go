package jsondoc

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"slices"

	"github.com/zeebo/xxh3"
)

// Printer appends JSON text to Buf.
type Printer struct {
	Buf []byte
	// Limit bounds Buf approximately. Beyond it, the printer passes Buf to Flush and empties it or, without Flush, stops.
	Limit int
	Flush func(text []byte)
	// Newline and one Indent per level precede each entry and the end of a container. Space follows each colon.
	Indent, Newline, Space []byte

	depth int
}

// Full reports whether the printer has stopped, in which case Buf is incomplete.
func (p *Printer) Full() bool {
	if len(p.Buf) <= p.Limit {
		return false
	}
	if p.Flush == nil {
		return true
	}
	p.Flush(p.Buf)
	p.Buf = p.Buf[:0]
	return false
}

// Open starts a container with the given bracket.
func (p *Printer) Open(bracket byte) {
	p.Buf = append(p.Buf, bracket)
	p.depth++
}

// Entry starts entry i of a container.
func (p *Printer) Entry(i int) {
	if i > 0 {
		p.Buf = append(p.Buf, ',')
	}
	p.newLine()
}

// Name prints the name of a member.
func (p *Printer) Name(name []byte) {
	p.Buf = append(append(AppendQuoted(p.Buf, name), ':'), p.Space...)
}

// Close ends a container of n entries.
func (p *Printer) Close(bracket byte, n int) {
	p.depth--
	if n > 0 {
		p.newLine()
	}
	p.Buf = append(p.Buf, bracket)
}

func (p *Printer) newLine() {
	if len(p.Newline)+len(p.Indent) == 0 || p.Full() {
		return
	}
	p.Buf = append(p.Buf, p.Newline...)
	for i := 0; i < p.depth && !p.Full(); i++ {
		p.Buf = append(p.Buf, p.Indent...)
	}
}

// AppendQuoted appends text as a JSON string. It replaces invalid UTF-8, which no document contains.
func AppendQuoted(dst, text []byte) []byte {
	dst, _ = jsontext.AppendQuote(dst, text)
	return dst
}

// Print prints a value. It prints the zero Node as null.
func (p *Printer) Print(v Node) {
	if p.Full() {
		return
	}
	switch v.Kind() {
	case 0, Null:
		p.Buf = append(p.Buf, "null"...)
	case Bool:
		if v.Bool() {
			p.Buf = append(p.Buf, "true"...)
		} else {
			p.Buf = append(p.Buf, "false"...)
		}
	case Integer, Float:
		p.Buf = appendNumberText(p.Buf, v)
	case String:
		p.printString(v)
	case Array:
		p.printEntries(v, '[', ']')
	case Object:
		p.printEntries(v, '{', '}')
	}
}

func (p *Printer) printString(v Node) {
	if !v.isLarge() {
		p.Buf = AppendQuoted(p.Buf, v.Text())
		return
	}
	p.Buf = append(p.Buf, '"')
	for segment := range v.Segments {
		start := len(p.Buf)
		quoted := AppendQuoted(p.Buf, segment)
		p.Buf = slices.Delete(quoted[:len(quoted)-1], start, start+1)
		if p.Full() {
			return
		}
	}
	p.Buf = append(p.Buf, '"')
}

func (p *Printer) printEntries(v Node, opening, closing byte) {
	p.Open(opening)
	n := 0
	for it := v.Entries(0); it.Next() && !p.Full(); n++ {
		p.Entry(n)
		if it.object {
			p.Name(it.Name)
		}
		p.Print(it.Value)
	}
	p.Close(closing, n)
}

// Hash summarizes a value regardless of its layout. It ignores the order of members, which can differ from that in Redis
// after a command has deleted several.
func (n Node) Hash() uint64 {
	kind := n.Kind()
	var buf [16]byte
	switch kind {
	case Float:
		return xxh3.Hash(appendFloat(buf[:0], n.Float()))
	case String:
		if !n.isLarge() {
			return xxh3.Hash(n.Text()) + uint64(String)
		}
		h := xxh3.New()
		for segment := range n.Segments {
			_, _ = h.Write(segment)
		}
		return h.Sum64() + uint64(String)
	case Array, Object:
		sum := uint64(kind)
		for i, it := uint64(0), n.Entries(0); it.Next(); i++ {
			position := i
			if it.object {
				position = xxh3.Hash(it.Name)
			}
			sum += xxh3.Hash(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf[:0], position), it.Value.Hash()))
		}
		return sum
	case Null, Bool, Integer:
	}
	return xxh3.Hash(n.b)
}
