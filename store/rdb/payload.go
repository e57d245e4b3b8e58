package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/sextantdb/sextant/store/value"
)

// A DUMP payload is one value: its type byte, its bytes as in a file, the version (two bytes)
// and the CRC64 of all before it.
const payloadFooter = 2 + 8

// The two refusals of RESTORE, in Redis' words (without the "ERR ").
var (
	ErrPayloadFooter = errors.New("DUMP payload version or checksum are wrong")
	ErrPayloadData   = errors.New("Bad data format")
)

// encoders keeps Encoders between payloads: an LZF table is 16 KB, far more than a typical value.
var encoders = sync.Pool{New: func() any { return new(Encoder) }}

// AppendPayload appends the DUMP payload of a value to dst.
func AppendPayload(dst []byte, v *Value, o WriterOptions) []byte {
	e := encoders.Get().(*Encoder)
	e.buf, e.compress, e.value = dst, o.Compress, *v
	defer func() {
		e.buf, e.value = nil, Value{}
		encoders.Put(e)
	}()
	from := len(dst)
	rdbType, body := layout(&e.value, o.Valkey)
	e.Byte(rdbType)
	body(e, &e.value)
	if o.Valkey && e.value.TimedFields() {
		return appendFooterOf(valkeyVersion, e.buf, from)
	}
	if e.value.TimedMembers() {
		return appendFooterOf(VersionRedis812, e.buf, from)
	}
	return appendFooter(e.buf, from)
}

// MemBytes returns roughly how much memory the value takes.
func (v *Value) MemBytes() int64 { return (*value.Value)(v).MemBytes() }

// SerializedLen returns the size of v in a file without compression, apart from its type byte.
func (v *Value) SerializedLen() int64 {
	e := Encoder{dst: io.Discard, noCRC: true}
	_, body := layout(v, false)
	body(&e, v)
	return e.passed + int64(len(e.buf))
}

// Dumper is the value.Dumper for payloads with these options.
type Dumper WriterOptions

// AppendDump implements value.Dumper.
func (o Dumper) AppendDump(dst []byte, v *value.Value) []byte {
	return AppendPayload(dst, (*Value)(v), WriterOptions(o))
}

// AppendHeader implements value.Dumper.
func (Dumper) AppendHeader(dst []byte, v *value.Value) []byte {
	return writerOf(v.Type).header(dst, (*Value)(v))
}

// ParsePayload reads a DUMP payload, as RESTORE gets it. The value's bytes may alias payload.
// The error matches ErrPayloadFooter, or wraps ErrPayloadData with the reason.
func ParsePayload(payload []byte, o ReaderOptions) (v Value, err error) {
	o.Pool = nil // no Release follows
	parsed, err := new(PayloadParser).Parse(payload, o)
	if err != nil {
		return Value{}, err
	}
	return *parsed, nil
}

// ParseRecord reads a DUMP payload as a Reader reads a key, and sets Value and Altered. Its errors are those of ParsePayload.
func ParseRecord(payload []byte, o ReaderOptions) (*Record, error) {
	o.Pool = nil // no Release follows
	p := PayloadParser{decoder: Decoder{audit: new(value.JSONAudit)}}
	v, err := p.Parse(payload, o)
	if err != nil {
		return nil, err
	}
	return &Record{Value: *v, Altered: p.decoder.audit.Changes()}, nil
}

// PayloadParser reads one DUMP payload after another with the same buffers. The zero value is ready. One goroutine uses it
// at a time.
type PayloadParser struct {
	decoder Decoder
	value   Value
}

// payloadKeep bounds each buffer that a PayloadParser keeps.
const payloadKeep = 64 << 10

// Release invalidates the last value, and drops the references to it and to its payload.
func (p *PayloadParser) Release() {
	keep := func(b []byte) []byte {
		if cap(b) > payloadKeep {
			return nil
		}
		return b[:0]
	}
	d := &p.decoder
	d.stage.Clear()
	scratch, build, element := keep(d.scratch), keep(d.build), keep(d.element)
	*p = PayloadParser{}
	d.scratch, d.build, d.element = scratch, build, element
}

// Parse is ParsePayload. The caller must call Release before the next Parse.
func (p *PayloadParser) Parse(payload []byte, o ReaderOptions) (*Value, error) {
	body, version, err := checkFooter(payload, &o)
	if err != nil {
		return nil, err
	}
	d := &p.decoder
	d.window, d.end, d.noCRC = body, len(body), true
	d.version = version
	d.limits, d.canceled, d.stage.Pool = o.limits(), o.Canceled, o.Pool
	defer func() { d.canceled = nil }() // it may refer to the owner of p, whose cleanup calls Release
	rdbType, err := d.Byte()
	if err == nil {
		err = d.read(rdbType, 0, &p.value)
	}
	if err == nil && d.pos != d.end {
		err = d.Corrupt(d.Offset(), "%d bytes too many", d.end-d.pos)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPayloadData, err)
	}
	return &p.value, nil
}

// PayloadModule returns the name of the module type in a DUMP payload, or "" for any other type. It does not validate the payload.
func PayloadModule(payload []byte) string {
	if len(payload) == 0 || payload[0] != TypeModule2 {
		return ""
	}
	d := Decoder{window: payload, pos: 1, end: len(payload), noCRC: true}
	id, err := d.Len()
	if err != nil {
		return ""
	}
	return moduleName(id)
}

// Later reports whether a payload, which ParsePayload has read, is of a version that not everybody reads who reads ours.
func Later(payload []byte) bool {
	return payloadVersion(payload).number > Version
}

// Relabel returns a copy of a payload, which ParsePayload has read, with our version in its footer. It returns nil if the
// value has to be encoded again for that version.
func Relabel(payload []byte) []byte {
	switch payload[0] {
	case TypeString, TypeSet, TypeHash, TypeZSet2, TypeSetIntset, TypeHashListpack, TypeZSetListpack, TypeListQuicklist2:
		return appendFooter(bytes.Clone(payload)[:len(payload)-payloadFooter], 0)
	}
	return nil
}

func appendFooter(buf []byte, from int) []byte { return appendFooterOf(Version, buf, from) }

func appendFooterOf(version uint16, buf []byte, from int) []byte {
	buf = binary.LittleEndian.AppendUint16(buf, version)
	return binary.LittleEndian.AppendUint64(buf, CRC64(0, buf[from:]))
}

// checkFooter verifies a payload's end and returns what is before it, and its version.
func checkFooter(payload []byte, o *ReaderOptions) (body []byte, version fileVersion, err error) {
	if len(payload) < payloadFooter {
		return nil, version, ErrPayloadFooter
	}
	body, version = payload[:len(payload)-payloadFooter], payloadVersion(payload)
	sum := binary.LittleEndian.Uint64(payload[len(body)+2:])
	omitted := sum == 0 && version.number >= optionalChecksumSince && !version.valkey
	if !o.SkipChecksum && !omitted && sum != CRC64(0, payload[:len(body)+2]) {
		return nil, version, ErrPayloadFooter
	}
	if err := version.admit(o, int64(len(body))); err != nil {
		return nil, version, fmt.Errorf("%w: %w", ErrPayloadFooter, err)
	}
	return body, version, nil
}
