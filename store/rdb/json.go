package rdb

import (
	"github.com/sextantdb/sextant/store/internal/jsondoc"
	"github.com/sextantdb/sextant/store/value"
)

// The versions of the JSON encoding. Redis and Valkey both read jsonText.
const (
	jsonTextWithIndex = 2
	jsonText          = 3
	jsonCBOR          = 4
)

var jsonCodec = codec{typ: value.JSON, module: &moduleCodec{name: "ReJSON-RL", version: jsonText, read: readJSON, write: writeJSON}}

func readJSON(d *Decoder, version int, v *Value) error {
	at := d.Offset()
	if version < jsonTextWithIndex || version > jsonCBOR {
		return unsupportedModuleVersion(at, "ReJSON-RL", version)
	}
	r := moduleReader{d: d}
	data := r.string()
	if r.err != nil {
		return r.err
	}
	if d.json == nil {
		d.json = new(jsondoc.Builder)
	}
	d.json.Reset()
	var err error
	if version == jsonCBOR {
		err = d.json.ParseCBOR(data)
	} else {
		_, err = d.json.Parse(data, jsondoc.Float64)
	}
	if err != nil {
		return d.Corrupt(at, "JSON document: %v", err)
	}
	*v = Value(value.JSONValue(d.json.Document()))
	if version == jsonTextWithIndex && r.uint() > 0 { // the key and the name of an index, which Redis ignores too
		r.string()
		r.string()
	}
	return r.err
}

// writeJSON prints a long document twice, first to learn its length, so that its text is never in memory at once.
func writeJSON(e *Encoder, v *Value) {
	root, flushed := (*value.Value)(v).JSONRoot(), 0
	p := jsondoc.Printer{Buf: e.text[:0], Limit: flushBytes, Flush: func(text []byte) { flushed += len(text) }}
	if p.Print(root); flushed == 0 {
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
