package rdb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/internal/hnsw"
	"github.com/sextantdb/sextant/store/value"
)

// These are DUMP payloads of Redis 8.8: two quantized elements, one with attributes; and one element after a projection.
const (
	redisQuantizedSet = "\x07\x81\xbd\xe7-\xa2\xbb\x1e\xb4\x00\x02\x03\x02\x02\x02P\x01\x02\x02\x05\x01b\x05\x07{\"x\":1}\x05\x03\x7f\x04\x7f\x02\x07\x02\x03" +
		"\x02\x80\x01\x00\x00\x00\x02\x01\x02 \x02\x02\x02\x81?\xaf\x06\xf0\x00\x00\x00\x00\x02\x81?4\xf8\x15@\x87\xcd^\x05\x01a\x05\x00\x05\x03*U\x81" +
		"\x02\n\x02\x02\x02\x80\x01\x00\x00\x01\x02\x01\x02 \x02\x03\x02\x81?\xaf\x06\xf0\x00\x00\x00\x00\x02\x00\x02\x10\x02\x00\x02\x81?MA\xb2@owQ" +
		"\x00\x0e\x00\x12\x89~\xf8T\xc1Pa"
	redisProjectedSet = "\x07\x81\xbd\xe7-\xa2\xbb\x1e\xb4\x00\x02\x02\x02\x01\x02P\x00\x02\x01\x02\x03\x05\x18:\xcd\x13?:\xcd\x13?:\xcd\x13?:\xcd\x13?" +
		":\xcd\x13\xbf:\xcd\x13?\x05\x01a\x05\x08\xe8\xdcr?\x9b\xe8\xa1>\x02\x06\x02\x01\x02\x80\x01\x00\x00\x00\x02\x00\x02 \x02\x00\x02\x80@i\xb1\xe9" +
		"\x00\x0e\x00\x92^\xbbTI\xb2\xe7)"
)

func TestVectorSetOfRedis(t *testing.T) {
	v, err := ParsePayload([]byte(redisQuantizedSet), ReaderOptions{})
	require.NoError(t, err)
	s := v.Object.(value.Vectors)
	require.Equal(t, `{"x":1}`, string(s.Attributes(0)))
	require.Equal(t, []float32{0.992125928401947, 2.007874011993408, -3}, s.Vector(1))
	require.Equal(t, [][]uint32{{1}, {0}, {}}, [][]uint32{s.Links(0, 0), s.Links(1, 0), s.Links(1, 1)})

	for _, damage := range [][2]string{{"\x05\x01a", "\x05\x01b"}, {"*U\x81", "*U\x80"}, {"\x02\x03\x02\x02\x02P", "\x02\x04\x02\x02\x02P"}} {
		_, err = ParsePayload(bytes.Replace([]byte(redisQuantizedSet), []byte(damage[0]), []byte(damage[1]), 1), ReaderOptions{SkipChecksum: true})
		require.ErrorIs(t, err, ErrPayloadData, "%q", damage)
	}
}

func TestVectorSetKeepsAnyProjection(t *testing.T) {
	const footerBytes = 10
	for _, payload := range [][]byte{[]byte(redisProjectedSet), bytes.Replace([]byte(redisProjectedSet), []byte("\x13\xbf"), []byte("\x14\xbf"), 1)} {
		v, err := ParsePayload(payload, ReaderOptions{SkipChecksum: true})
		require.NoError(t, err)
		written := AppendPayload(nil, &v, WriterOptions{})
		require.Equal(t, payload[:len(payload)-footerBytes], written[:len(written)-footerBytes])
	}
}

func TestDefaultProjectionIsCompressed(t *testing.T) {
	s := value.NewVectors(value.VectorConfig{Dim: 129, InputDim: 1536, M: value.VectorMinM})
	s.Put([]byte("a"), make([]float32, s.Dim), nil, 10)
	v := Value{Type: value.VectorSet, Encoding: value.Raw, Object: s}
	payload := AppendPayload(nil, &v, WriterOptions{Compress: true})
	require.Less(t, len(payload), s.MatrixBytes()/4)
	loaded, err := ParsePayload(payload, ReaderOptions{})
	require.NoError(t, err)
	require.True(t, bytes.Equal(AppendPayload(nil, &v, WriterOptions{}), AppendPayload(nil, &loaded, WriterOptions{})))
}

// A replica can load a snapshot that was taken between any two pieces of a slot migration.
func TestVectorSetPiecesContinueAfterASnapshot(t *testing.T) {
	const rowBytes = 4 * 4
	payload := func(s value.Vectors) []byte {
		return AppendPayload(nil, &Value{Type: value.VectorSet, Encoding: value.Raw, Object: s}, WriterOptions{})
	}
	source := value.NewVectors(value.VectorConfig{Dim: 3, InputDim: 4, M: value.VectorMinM})
	firstRowIsDefault := append(source.AppendRow(nil, 0), bytes.Repeat([]byte{0x3f}, 2*rowBytes)...)
	require.NoError(t, source.SetProjection(firstRowIsDefault))
	source.Put([]byte("a"), []float32{1, 2, 3}, nil, 10)

	var replica value.Vectors
	for piece := range source.Pieces(rowBytes) {
		s, err := replica.LoadPiece(piece)
		require.NoError(t, err)
		v, err := ParsePayload(payload(s), ReaderOptions{})
		require.NoError(t, err)
		replica = v.Object.(value.Vectors)
	}
	require.Equal(t, payload(source), payload(replica))
}

func FuzzVectorSetPayload(f *testing.F) {
	f.Add([]byte(redisQuantizedSet))
	f.Add([]byte(redisProjectedSet))
	f.Fuzz(func(t *testing.T, payload []byte) {
		v, err := ParsePayload(payload, ReaderOptions{SkipChecksum: true})
		if err != nil || v.Type != value.VectorSet {
			return
		}
		s := v.Object.(value.Vectors)
		s.Put([]byte("new"), s.Vector(0), nil, 10)
		if s.Len() > 1 {
			s.Remove(0)
		}
		written := AppendPayload(nil, &v, WriterOptions{})
		again, err := ParsePayload(written, ReaderOptions{})
		require.NoError(t, err)
		require.Equal(t, written, AppendPayload(nil, &again, WriterOptions{}))
	})
}

// randomVectorSet returns n elements of 128 dimensions, each linked to up to 16 earlier ones.
func randomVectorSet(t testing.TB, n int) Value {
	config, err := hnsw.NewConfig(128, 0, uint64(hnsw.Int8), vectorDefaultM)
	require.NoError(t, err)
	s, random := hnsw.New(config), rand.New(rand.NewPCG(1, 1))
	vector := hnsw.Stored{Components: bytes.Repeat([]byte{1}, 128), Norm: 1, Peak: 1}
	for i := range n {
		links := make([]hnsw.ID, vectorDefaultM)
		for k := range links {
			links[k] = hnsw.ID(random.IntN(i + 1))
		}
		require.NoError(t, s.Append(&hnsw.Element{Name: fmt.Append(nil, "e", i), Vector: vector, Links: [][]hnsw.ID{links}}))
	}
	return Value{Type: value.VectorSet, Encoding: value.Raw, Object: value.Vectors{Set: s}}
}

func TestVectorSetKeepsItsLinks(t *testing.T) {
	v := randomVectorSet(t, 200)
	payload := AppendPayload(nil, &v, WriterOptions{})
	loaded, err := ParsePayload(payload, ReaderOptions{})
	require.NoError(t, err)
	for id := range hnsw.ID(200) {
		require.Equal(t, v.Object.(value.Vectors).Links(id, 0), loaded.Object.(value.Vectors).Links(id, 0))
	}
}

func BenchmarkReadVectorSet(b *testing.B) {
	v := randomVectorSet(b, 50000)
	payload := AppendPayload(nil, &v, WriterOptions{})
	b.SetBytes(int64(len(payload)))
	for b.Loop() {
		if _, err := ParsePayload(payload, ReaderOptions{}); err != nil {
			b.Fatal(err)
		}
	}
}
