package pool

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/dictionary"
)

func compressingPool(t *testing.T) *Pool {
	p := New(arena.NewArena())
	t.Cleanup(p.Close)
	p.Poison = true
	p.Codec.SetEnabled(true)
	return p
}

func nodeText(id, size int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%7d ", id), size/8) }

func TestDecodedFollowsBlocksThatAreMovedAndReused(t *testing.T) {
	p := compressingPool(t)
	var owners sync.WaitGroup
	for first := range 4 {
		owners.Go(func() {
			o, buf := Owner{pool: p}, new(dictionary.Buffer)
			for id := first; id < 2000; id += 4 {
				text := nodeText(id, 1024)
				data := o.Compress(buf, text)
				before := o.Decoded(data)
				moved := o.Move(Of(data))
				after := o.Decoded(moved.Bytes())
				o.Free(moved)
				if !assert.True(t, bytes.Equal(text, before) && bytes.Equal(text, after), "node %d", id) {
					return
				}
			}
		})
	}
	owners.Wait()
	require.Zero(t, p.decoded.bytes.Load())
}

func TestScanKeepsTheDecodedCacheBounded(t *testing.T) {
	p, buf := compressingPool(t), new(dictionary.Buffer)
	for id := range 2 * len(p.decoded.entries) {
		o := Owner{pool: p}
		data := o.Compress(buf, nodeText(id, 32<<10))
		require.Same(t, &o.Decoded(data)[0], &o.Decoded(data)[0])
	}
	held := 0
	for i := range p.decoded.entries {
		if d := p.decoded.entries[i].Load(); d != nil {
			held += len(d.text)
		}
	}
	require.EqualValues(t, held, p.decoded.bytes.Load())
	require.LessOrEqual(t, held, maxDecodedBytes)
}

func TestCloneBypassesTheDecodedCache(t *testing.T) {
	p, text := compressingPool(t), nodeText(1, 1024)
	o := Owner{pool: p}
	data := o.Compress(new(dictionary.Buffer), text)
	clone := o.Clone()
	defer clone.Release()
	o.Free(Of(data))
	require.Equal(t, text, clone.Decoded(data))
	require.Zero(t, p.decoded.bytes.Load())
}
