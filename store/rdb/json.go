package rdb

import (
	"errors"
	"io"

	"github.com/sextantdb/sextant/store/internal/jsondoc"
	"github.com/sextantdb/sextant/store/value"
)

// The versions of the JSON encoding. Redis and Valkey both read jsonText.
const (
	jsonTree          = 0
	jsonTextWithIndex = 2
	jsonText          = 3
	jsonCBOR          = 4
)

var jsonCodec = codec{typ: value.JSON, module: &moduleCodec{name: "ReJSON-RL", version: jsonText, read: readJSON, write: writeJSON}}

func readJSON(d *Decoder, version int, v *Value) error {
	at, r := d.Offset(), moduleReader{d: d}
	if version == jsonTree {
		text := appendTree(nil, &r, 0)
		if r.err != nil {
			return r.err
		}
		return parseDocument(d, at, text, false, v)
	}
	if version < jsonTextWithIndex || version > jsonCBOR {
		return unsupportedModuleVersion(at, "ReJSON-RL", version)
	}
	if r.expect(moduleString) {
		r.err = readDocument(d, version == jsonCBOR, v)
	}
	if version == jsonTextWithIndex && r.uint() > 0 { // the key and the name of an index, which Redis ignores too
		r.string()
		r.string()
	}
	return r.err
}

// readDocument reads a string that holds a document. It parses a long, uncompressed text as it arrives.
func readDocument(d *Decoder, isCBOR bool, v *Value) error {
	at := d.Offset()
	n, special, err := d.lenOrSpecial()
	var data []byte
	switch {
	case err != nil:
	case special:
		data, err = d.specialString(n, at)
	case n > scratchKeep && !isCBOR:
		return streamDocument(d, n, v)
	default:
		data, err = d.Raw(n)
	}
	if err != nil {
		return err
	}
	return parseDocument(d, at, data, isCBOR, v)
}

// documentError distinguishes a document that exceeds a limit of Sextant from a damaged one.
func documentError(d *Decoder, at int64, err error) error {
	if errors.Is(err, jsondoc.ErrTooDeep) {
		return &UnsupportedError{Offset: at, Reason: "JSON document: " + err.Error()}
	}
	return d.Corrupt(at, "JSON document: %v", err)
}

func parseDocument(d *Decoder, at int64, data []byte, isCBOR bool, v *Value) (err error) {
	if d.json == nil {
		d.json = &jsondoc.Builder{Audit: d.audit}
	}
	d.json.Reset()
	if isCBOR {
		err = d.json.ParseCBOR(data)
	} else {
		_, err = d.json.Parse(data, jsondoc.Float64)
	}
	if err != nil {
		return documentError(d, at, err)
	}
	*v = Value(value.JSONValue(d.json.Document()))
	return nil
}

func streamDocument(d *Decoder, n uint64, v *Value) error {
	at, text, large := d.Offset(), stringReader{d: d, left: n}, new(value.LargeJSON)
	switch err := jsondoc.ParseStream(&large.Doc, &text, d.audit, func() { d.grown(large) }); {
	case text.err != nil:
		return text.err
	case err != nil:
		return documentError(d, at, err)
	case large.Doc.Packed():
		*v = Value(value.JSONValue(&large.Doc))
	default: // a staged document must not move
		*v = Value{Type: value.JSON, Encoding: value.Raw, Object: large}
	}
	return nil
}

// stringReader reads the bytes of an uncompressed string.
type stringReader struct {
	d    *Decoder
	left uint64
	err  error // of d
}

func (r *stringReader) Read(p []byte) (n int, err error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	for n < len(p) && r.left > 0 && r.err == nil { // fills p, because the parser may rescan a long token after each read
		var part []byte
		part, r.err = r.d.take(int(min(r.left, uint64(len(p)-n), windowBytes)))
		n, r.left = n+copy(p[n:], part), r.left-uint64(len(part))
	}
	return n, r.err
}

// writeJSON prints a long document twice, first to learn its length, so that its text is never in memory at once.
func writeJSON(e *Encoder, v *Value) {
	root, flushed := (*value.Value)(v).JSONRoot(), 0
	p := jsondoc.Printer{Buf: e.text[:0], Limit: flushBytes, Flush: func(text []byte) { flushed += len(text) }}
	p.Print(root)
	if flushed == 0 {
		e.moduleString(p.Buf)
	} else {
		e.beginModuleString(flushed + len(p.Buf))
		p.Buf, p.Flush = p.Buf[:0], e.Raw
		p.Print(root)
		e.Raw(p.Buf)
	}
	if cap(p.Buf) <= scratchKeep {
		e.text = p.Buf
	}
}
