package ft

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInlineSearchDoesNotWaitForTheWriter(t *testing.T) {
	s := newShard(t, "i SCHEMA v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2")
	s.hset("k", "v", "a")
	r, err := ParseSearch(s.def, bytes.Split([]byte("i,*=>[KNN 1 @v $q],PARAMS,2,q,b,DIALECT,2"), []byte(",")))
	require.NoError(t, err)
	runs := func() bool {
		_, ok := s.RunInline(r, s.scope())
		return ok
	}
	for _, mu := range []*sync.RWMutex{&s.Index.mu, &s.vectors[0].mu} {
		mu.Lock()
		require.False(t, runs())
		mu.Unlock()
		require.True(t, runs())
	}
	_, ok := s.RunInline(r, Scope{Load: func([]byte, func(Source)) {}})
	require.False(t, ok, "a document was not loaded")
}

func TestDistanceToBlobEqualsThatToItsVector(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for dim := 1; dim < 200; dim++ {
		o := vectorOptions{component: typeFloat32, dim: dim, metric: dim % len(metricNames)}
		var query []float64
		var blob []byte
		for range dim {
			query = append(query, r.NormFloat64())
			blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(r.Float32()))
		}
		require.Equal(t, o.distance(query, decodeVector[float64](&o, nil, blob)), o.distanceToBlob(query, blob, new([]float64)))
	}
}
