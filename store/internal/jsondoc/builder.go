package jsondoc

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrTooDeep refuses nesting beyond MaxDepth.
var ErrTooDeep = fmt.Errorf("recursion limit exceeded: a document may nest %d levels", MaxDepth)

// container is an array or object that is being written at the end of a buffer. Its entries move to chunks whenever they
// exceed maxInline, so the buffer stays small.
type container struct {
	kind  Kind
	start int // of the header
	count int // of the entries in the buffer
	large large
}

func (c *container) open(buf []byte, kind Kind) []byte {
	*c = container{kind: kind, start: len(buf)}
	tag := byte(tagArray)
	if kind == Object {
		tag = tagObject
	}
	return append(buf, tag, 0, 0, 0, 0)
}

// added is called after each entry.
func (c *container) added(d *Doc, buf []byte) []byte {
	c.count++
	return c.spill(d, buf)
}

func (c *container) spill(d *Doc, buf []byte) []byte {
	content := c.start + headerBytes
	if len(buf)-content <= maxInline {
		return buf
	}
	if c.large.doc == nil {
		c.large = d.newLarge(c.kind)
	}
	c.large.push(buf[content:])
	c.count = 0
	return buf[:content]
}

func (c *container) close(d *Doc, buf []byte) []byte {
	buf = c.spill(d, buf)
	content := buf[c.start+headerBytes:]
	if c.large.doc != nil {
		c.large.push(content)
		return c.large.appendHandle(buf[:c.start])
	}
	binary.LittleEndian.PutUint16(buf[c.start+1:], uint16(len(content)))
	binary.LittleEndian.PutUint16(buf[c.start+3:], uint16(c.count))
	return buf
}

// nameFilter is a Bloom filter of the member names that a container has in its buffer.
type nameFilter [16]uint64

// addedMember is added for untrusted input. If the name at offset entry is a duplicate, its value replaces the earlier one.
func (c *container) addedMember(d *Doc, buf []byte, entry int, seen *nameFilter) []byte {
	if c.count == 0 {
		*seen = nameFilter{}
	}
	name, n := inlineText(buf[entry:])
	value, content := buf[entry+n:], c.start+headerBytes
	hash := hashName(name)
	word, bit := &seen[hash/64%uint32(len(seen))], uint64(1)<<(hash%64)
	if *word&bit != 0 {
		if _, at := findMember(buf[content:entry], name); at >= 0 {
			start := content + at
			end := start + valueSize(buf[start:])
			d.release(buf[start:end])
			return c.spill(d, slices.Replace(buf[:entry], start, end, bytes.Clone(value)...))
		}
	}
	*word |= bit
	if c.large.doc != nil {
		if p, ok := c.large.findMember(name); ok {
			d.release(p.entries[p.value:p.end])
			c.large.splice(p, p.value, p.end, value, 0)
			return buf[:entry]
		}
	}
	return c.added(d, buf)
}

// Builder creates values, which remain valid until Reset. The zero value is ready for use. It must not be copied.
type Builder struct {
	// Audit, if set, receives the changes that parsing makes. Invalid Unicode is then converted instead of refused.
	Audit *Audit

	doc Doc
	buf []byte

	target    *Doc   // receives the blocks of the value being parsed
	grown     func() // see ParseStream
	decoder   jsontext.Decoder
	input     bytes.Buffer
	unquoted  []byte
	precision Precision
	depth     int // the deepest nesting in the value being parsed
}

// Parsed is a value with the depth of its nesting, which is 0 for a scalar.
type Parsed struct {
	Node
	Depth int
}

// Reset discards all values.
func (b *Builder) Reset() {
	const keptBytes = 64 << 10
	if cap(b.buf)+cap(b.unquoted) > keptBytes {
		b.buf, b.unquoted = nil, nil
	}
	b.buf = b.buf[:0]
	if b.doc.blocks != nil {
		b.doc = Doc{}
	}
}

// finish adopts a buffer that has one more value than b.buf, and returns the value.
func (b *Builder) finish(buf []byte) Node {
	start := len(b.buf)
	b.buf = buf
	return Node{&b.doc, buf[start:len(buf):len(buf)]}
}

// Int returns an integer.
func (b *Builder) Int(n int64) Node { return b.finish(appendInt(b.buf, n)) }

// Uint returns an integer.
func (b *Builder) Uint(n uint64) Node { return b.finish(appendUint(b.buf, n)) }

// Float returns a float. REQUIRES: f is finite.
func (b *Builder) Float(f float64) Node { return b.finish(appendFloat(b.buf, f)) }

// Bool returns true or false.
func (b *Builder) Bool(v bool) Node {
	if v {
		return b.finish(append(b.buf, tagTrue))
	}
	return b.finish(append(b.buf, tagFalse))
}

// Empty returns an empty array, object or string.
func (b *Builder) Empty(kind Kind) Node { return b.finish(appendEmpty(b.buf, kind)) }

func appendEmpty(dst []byte, kind Kind) []byte {
	if kind == String {
		return appendInlineText(dst, nil)
	}
	return new(container).open(dst, kind)
}

// Copy returns a copy of a value of a document.
func (b *Builder) Copy(v Node) Node { return b.finish(b.doc.appendCopy(b.buf, v)) }

// Document returns the only value since Reset as a document, which is valid until Reset unless the caller takes it.
func (b *Builder) Document() *Doc {
	b.doc.root = b.buf
	return &b.doc
}

var (
	allowDuplicates = []jsontext.Options{jsontext.AllowDuplicateNames(true)}
	allowAnyText    = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
)

func (b *Builder) options() []jsontext.Options {
	if b.Audit != nil {
		return allowAnyText
	}
	return allowDuplicates
}

// Parse reads JSON text. It rounds the floats that are array elements to precision.
func (b *Builder) Parse(text []byte, precision Precision) (Parsed, error) {
	b.input, b.target, b.precision, b.depth = *bytes.NewBuffer(text), &b.doc, precision, 0
	b.decoder.Reset(&b.input, b.options()...)
	buf, err := b.parseValue(b.buf, 0, Float64)
	if end := b.decoder.InputOffset(); err == nil && len(bytes.TrimLeft(text[end:], " \t\r\n")) > 0 {
		err = fmt.Errorf("invalid JSON: trailing characters at offset %d", end)
	}
	b.input = bytes.Buffer{}
	b.decoder.Reset(&b.input) // the decoder must not keep the text alive
	if err == nil {
		return Parsed{b.finish(buf), b.depth}, nil
	}
	return Parsed{}, explainSyntax(err)
}

// ParseStream fills an empty document from JSON text, of which it buffers only the longest token. It calls grown before each
// value, and grown may move the document's blocks. audit may be nil; see Builder.Audit.
func ParseStream(d *Doc, text io.Reader, audit *Audit, grown func()) (err error) {
	b := Builder{Audit: audit, target: d, grown: grown, precision: Float64}
	b.decoder.Reset(text, b.options()...)
	if d.root, err = b.parseValue(nil, 0, Float64); err != nil {
		return explainSyntax(err)
	}
	end := b.decoder.InputOffset()
	if _, err := b.decoder.ReadToken(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("invalid JSON: trailing characters at offset %d", end)
	}
	return nil
}

func explainSyntax(err error) error {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON: %w at offset %d", syntax.Err, syntax.ByteOffset)
	}
	if errors.Is(err, io.EOF) {
		return errors.New("invalid JSON: expected a value")
	}
	return err
}

func (b *Builder) parseValue(buf []byte, depth int, precision Precision) ([]byte, error) {
	if b.grown != nil {
		b.grown()
	}
	kind := b.decoder.PeekKind()
	if kind == '[' || kind == '{' {
		depth++
		if depth > MaxDepth {
			return buf, ErrTooDeep
		}
		b.depth = max(b.depth, depth)
		if _, err := b.decoder.ReadToken(); err != nil {
			return buf, err
		}
		if kind == '[' {
			return b.parseArray(buf, depth)
		}
		return b.parseObject(buf, depth)
	}
	raw, err := b.decoder.ReadValue()
	if err != nil {
		return buf, err
	}
	switch raw[0] {
	case '"':
		return b.target.appendString(buf, b.unquote(raw)), nil
	case 'n':
		return append(buf, tagNull), nil
	case 'f':
		return append(buf, tagFalse), nil
	case 't':
		return append(buf, tagTrue), nil
	}
	start := len(buf)
	if buf, err = appendNumber(buf, raw, precision); err == nil && b.Audit != nil {
		b.auditNumber(raw, Node{b.target, buf[start:]})
	}
	return buf, err
}

// unquote returns the text of a string that the decoder has validated.
func (b *Builder) unquote(raw []byte) []byte {
	if b.Audit != nil {
		raw = b.auditString(raw)
	}
	if bytes.IndexByte(raw, '\\') < 0 {
		return raw[1 : len(raw)-1]
	}
	var err error
	if b.unquoted, err = jsontext.AppendUnquote(b.unquoted[:0], raw); err != nil && b.Audit != nil {
		b.changed("an unpaired surrogate becomes U+FFFD")
	}
	return b.unquoted
}

func (b *Builder) parseArray(buf []byte, depth int) (_ []byte, err error) {
	var c container
	for buf = c.open(buf, Array); b.decoder.PeekKind() != ']'; buf = c.added(b.target, buf) {
		if buf, err = b.parseValue(buf, depth, b.precision); err != nil {
			return buf, err
		}
	}
	_, err = b.decoder.ReadToken()
	return c.close(b.target, buf), err
}

func (b *Builder) parseObject(buf []byte, depth int) ([]byte, error) {
	var c container
	var seen nameFilter
	members := 0
	for buf = c.open(buf, Object); b.decoder.PeekKind() != '}'; members++ {
		name, err := b.decoder.ReadValue()
		if err != nil {
			return buf, err
		}
		entry := len(buf)
		if buf, err = b.parseValue(appendInlineText(buf, b.unquote(name)), depth, Float64); err != nil {
			return buf, err
		}
		buf = c.addedMember(b.target, buf, entry, &seen)
	}
	_, err := b.decoder.ReadToken()
	buf = c.close(b.target, buf)
	if b.Audit != nil && (Node{b.target, buf[c.start:]}).Len() < members {
		b.changed("members with the same name are reduced to the last one")
	}
	return buf, err
}
