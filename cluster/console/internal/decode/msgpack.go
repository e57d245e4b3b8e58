package decode

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"
)

// messagePackText returns an array or a map in JSON's notation, extended by keys of any type, h'ff' for binary data, time("…") and
// ext5(h'ff'). The text is incomplete if it is longer than MaxBytes.
func messagePackText(data []byte) (text []byte, ok bool) {
	if first := data[0]; (first < 0x80 || first > 0x9f) && (first < 0xdc || first > 0xdf) {
		return nil, false
	}
	p := messagePackPrinter{in: data}
	p.item(0)
	return p.out.Bytes(), !p.invalid && len(p.in) == 0
}

// messagePackPrinter writes text as it reads, because a tree of Go values takes many times the size of the input.
// One goroutine owns it.
type messagePackPrinter struct {
	in      []byte
	out     bytes.Buffer
	scratch [32]byte // for one number
	invalid bool
}

// write discards what exceeds the limit, so that the printer can still validate the rest of the input.
func (p *messagePackPrinter) write(text []byte) {
	p.out.Write(text[:min(len(text), MaxBytes+1-p.out.Len())])
}

func (p *messagePackPrinter) writeString(text string) { p.write([]byte(text)) }

func (p *messagePackPrinter) read(size uint64) []byte {
	if size > uint64(len(p.in)) {
		p.invalid = true
		return nil
	}
	data := p.in[:size]
	p.in = p.in[size:]
	return data
}

func (p *messagePackPrinter) readUint(size uint64) (n uint64) {
	for _, b := range p.read(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// item prints one value. Within each family of tags, the size of the next field doubles from tag to tag.
func (p *messagePackPrinter) item(depth int) {
	switch tag := p.readUint(1); {
	case tag == 0xc1 || depth > maxDepth:
		p.invalid = true
	case tag <= 0x7f || tag >= 0xe0:
		p.integer(int64(int8(tag)))
	case tag <= 0x8f:
		p.container("{}", tag&0x0f, depth)
	case tag <= 0x9f:
		p.container("[]", tag&0x0f, depth)
	case tag <= 0xbf:
		p.text(p.read(tag & 0x1f))
	case tag == 0xc0:
		p.writeString("null")
	case tag <= 0xc3:
		p.writeString(strconv.FormatBool(tag == 0xc3))
	case tag <= 0xc6:
		p.binary(p.read(p.readUint(1 << (tag - 0xc4))))
	case tag <= 0xc9:
		p.extension(p.readUint(1 << (tag - 0xc7)))
	case tag == 0xca:
		p.float(float64(math.Float32frombits(uint32(p.readUint(4)))), 32)
	case tag == 0xcb:
		p.float(math.Float64frombits(p.readUint(8)), 64)
	case tag <= 0xcf:
		p.write(strconv.AppendUint(p.scratch[:0], p.readUint(1<<(tag-0xcc)), 10))
	case tag <= 0xd3:
		size := uint64(1) << (tag - 0xd0)
		signBits := 64 - 8*size
		p.integer(int64(p.readUint(size)) << signBits >> signBits)
	case tag <= 0xd8:
		p.extension(1 << (tag - 0xd4))
	case tag <= 0xdb:
		p.text(p.read(p.readUint(1 << (tag - 0xd9))))
	case tag <= 0xdd:
		p.container("[]", p.readUint(2<<(tag-0xdc)), depth)
	case tag <= 0xdf:
		p.container("{}", p.readUint(2<<(tag-0xde)), depth)
	}
}

func (p *messagePackPrinter) container(brackets string, count uint64, depth int) {
	p.writeString(brackets[:1])
	for i := uint64(0); i < count && !p.invalid; i++ {
		if i > 0 {
			p.writeString(",")
		}
		p.item(depth + 1)
		if brackets == "{}" {
			p.writeString(":")
			p.item(depth + 1)
		}
	}
	p.writeString(brackets[1:])
}

func (p *messagePackPrinter) integer(n int64) { p.write(strconv.AppendInt(p.scratch[:0], n, 10)) }

func (p *messagePackPrinter) float(f float64, bits int) {
	format := byte('g')
	if size := math.Abs(f); size >= 1 && size < 1e21 {
		format = 'f'
	}
	text := strconv.AppendFloat(p.scratch[:0], f, format, -1, bits)
	p.write(text)
	if len(bytes.Trim(text, "-0123456789")) == 0 { // it would look like an integer
		p.writeString(".0")
	}
}

func (p *messagePackPrinter) text(data []byte) {
	if !utf8.Valid(data) {
		p.binary(data)
		return
	}
	p.writeString(`"`)
	for i, b := range data {
		switch named := bytes.IndexByte([]byte("\"\\\n\r\t"), b); {
		case named >= 0:
			p.write([]byte{'\\', `"\nrt`[named]})
		case b < ' ':
			p.write(fmt.Appendf(p.scratch[:0], `\u%04x`, b))
		default:
			p.write(data[i : i+1])
		}
	}
	p.writeString(`"`)
}

func (p *messagePackPrinter) binary(data []byte) {
	p.writeString("h'")
	for i := range data {
		p.write(hex.AppendEncode(p.scratch[:0], data[i:i+1]))
	}
	p.writeString("'")
}

func (p *messagePackPrinter) extension(size uint64) {
	const timestampType = -1
	kind := int8(p.readUint(1))
	data := p.read(size)
	if at, ok := parseTimestamp(data); ok && kind == timestampType {
		p.writeString("time(")
		p.text(at.UTC().AppendFormat(p.scratch[:0], time.RFC3339Nano))
	} else {
		p.writeString("ext")
		p.integer(int64(kind))
		p.writeString("(")
		p.binary(data)
	}
	p.writeString(")")
}

func parseTimestamp(data []byte) (_ time.Time, ok bool) {
	switch len(data) {
	case 4:
		return time.Unix(int64(binary.BigEndian.Uint32(data)), 0), true
	case 8:
		const secondBits = 34
		n := binary.BigEndian.Uint64(data)
		return time.Unix(int64(n&(1<<secondBits-1)), int64(n>>secondBits)), true
	case 12:
		return time.Unix(int64(binary.BigEndian.Uint64(data[4:])), int64(binary.BigEndian.Uint32(data))), true
	}
	return time.Time{}, false
}
