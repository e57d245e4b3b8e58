package rdb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// The values are compared at the end, so an Object that aliases a reused buffer would differ.
func TestPayloadParserAgreesWithParsePayload(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(1, 2)), value.DefaultLimits()
	var parser PayloadParser
	var want, got []Value
	for range 200 {
		set, list := value.EditSet(0, nil, nil, nil, &limits), value.NewLargeList()
		for i := range 1 + r.IntN(2<<r.IntN(10)) {
			member := fmt.Appendf(nil, "%0*d", r.IntN(40), i)
			set.Add(member)
			list.Push(member, &limits)
		}
		v := Value{Type: value.List, Encoding: list.Encoding(), Object: list}
		if r.IntN(2) == 0 {
			v.Type = value.Set
			v.Encoding, v.Payload, v.Object = set.Result()
		}
		payload := AppendPayload(nil, &v, WriterOptions{Compress: true})
		if r.IntN(5) == 0 {
			payload = appendFooter(payload[:r.IntN(len(payload)-payloadFooter)], 0)
		}
		fresh, wantErr := ParsePayload(payload, ReaderOptions{})
		reused, err := parser.Parse(payload, ReaderOptions{})
		require.Equal(t, wantErr, err)
		if err == nil {
			reused.Payload = bytes.Clone(reused.Payload)
			want, got = append(want, fresh), append(got, *reused)
		}
		parser.Release()
	}
	for i := range want {
		require.Equal(t, AppendPayload(nil, &want[i], WriterOptions{}), AppendPayload(nil, &got[i], WriterOptions{}))
	}
}
