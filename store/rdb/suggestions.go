package rdb

import (
	"math"

	"github.com/sextantdb/sextant/store/value"
)

var suggestionsCodec = codec{typ: value.Suggestions, module: &moduleCodec{
	name: value.Suggestions.String(), version: suggestionsWithPayloads, read: readSuggestions, write: writeSuggestions,
}}

// A suggestion dictionary is a count, and then the text and the weight of each entry. Version 1 adds a payload to the entry, and version 2
// a number of documents, which suggestions do not use. Each string has a final zero byte.
const (
	suggestionsWithPayloads  = 1
	suggestionsWithDocuments = 2
)

func readSuggestions(d *Decoder, version int, v *Value) error {
	if version > suggestionsWithDocuments {
		return unsupportedModuleVersion(d.Offset(), value.Suggestions.String(), version)
	}
	r, s := moduleReader{d: d}, value.NewSuggestionDictionary()
	var text, payload []byte
	for count := r.uint(); count > 0 && r.err == nil; count-- {
		at := d.Offset()
		text = append(text[:0], r.terminatedString()...)
		weight := r.double()
		if version >= suggestionsWithPayloads {
			payload = append(payload[:0], r.terminatedString()...)
		}
		if version >= suggestionsWithDocuments {
			r.uint()
		}
		stored, ok := value.SuggestionText(text)
		if r.err != nil || !ok { // RediSearch also skips such a text
			continue
		}
		if math.IsNaN(weight) { // RediSearch lets an increment add infinities of opposite signs
			weight = 0
		}
		if err := s.Put(value.Suggestion{Text: stored, Payload: payload, Weight: float32(weight)}, false); err != nil {
			return d.Corrupt(at, "suggestion dictionary: %v", err)
		}
		d.grown(s)
	}
	if r.err == nil {
		*v = Value{Type: value.Suggestions, Encoding: value.Raw, Object: s}
	}
	return r.err
}

func writeSuggestions(e *Encoder, v *Value) {
	s := v.Object.(value.SuggestionDictionary)
	var buf []byte
	writeTerminated := func(text []byte) {
		buf = append(append(buf[:0], text...), 0)
		e.moduleString(buf)
	}
	e.moduleUint(uint64(s.Len()))
	for entry := range s.From(0) {
		writeTerminated(entry.Text)
		e.moduleDouble(float64(entry.Weight))
		writeTerminated(entry.Payload)
	}
}

// terminatedString is string for an item that ends with a zero byte, which it removes.
func (r *moduleReader) terminatedString() []byte {
	at, s := r.d.Offset(), r.string()
	if len(s) > 0 && s[len(s)-1] == 0 {
		return s[:len(s)-1]
	}
	if r.err == nil {
		r.err = r.d.Corrupt(at, "a string of a module value lacks its final zero byte")
	}
	return nil
}
