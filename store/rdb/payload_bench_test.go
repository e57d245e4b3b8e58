package rdb

import (
	"bytes"
	"testing"

	"github.com/sextantdb/sextant/store/value"
)

func BenchmarkAppendSmallPayload(b *testing.B) {
	v := Value{Type: value.String, Encoding: value.Raw, Payload: bytes.Repeat([]byte("value "), 16)}
	b.ReportAllocs()
	for b.Loop() {
		AppendPayload(nil, &v, WriterOptions{Compress: true})
	}
}
