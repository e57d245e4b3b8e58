package rdb

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// countMinFile returns a file with a count-min sketch of version 1 and one row, and then the string "after".
func countMinFile(width, cellBytes uint64, cells []byte) *bytes.Buffer {
	var e Encoder
	m := moduleCodec{name: value.CountMin.String(), version: 1, write: func(e *Encoder, _ *Value) {
		e.moduleUints(width, 1, 77, cellBytes)
		e.moduleString(cells)
	}}
	m.writeValue(&e, nil)
	return bytes.NewBufferString("REDIS0012\x07\x01k" + string(e.buf) + "\x00\x05after\x01v\xff\x00\x00\x00\x00\x00\x00\x00\x00")
}

func TestCountMinOfEveryCellSizeKeepsItsCounts(t *testing.T) {
	const width = 40_000 // several pages
	for _, size := range []uint64{1, 2, 4, 8} {
		var cells, want []byte
		for i := range uint64(width) {
			count := i * 2654435761 % (1 << (8 * min(size, 4)))
			cells, want = append(cells, binary.LittleEndian.AppendUint64(nil, count)[:size]...), binary.LittleEndian.AppendUint32(want, uint32(count))
		}
		var rec Record
		require.NoError(t, NewReader(countMinFile(width, size, cells), ReaderOptions{Databases: 1}).Next(&rec))
		s := (*value.Value)(&rec.Value).Sketch().(*value.CountMinSketch)
		require.EqualValues(t, 77, s.Total())
		require.True(t, bytes.Equal(want, s.AppendRange(nil, 0, uint64(s.Len()))), "cells of %d bytes", size)
	}
}

func TestCountMinWithAWideCountIsRefusedOrSkipped(t *testing.T) {
	cells, rec := binary.LittleEndian.AppendUint64(nil, math.MaxUint32+1), new(Record)
	require.ErrorContains(t, NewReader(countMinFile(1, 8, cells), ReaderOptions{Databases: 1}).Next(rec), "CELL_SIZE 8")
	require.NoError(t, NewReader(countMinFile(1, 8, cells), ReaderOptions{Databases: 1, SkipModuleKeys: true}).Next(rec))
	require.Equal(t, "after", string(rec.Key))
}

func FuzzCountMinCells(f *testing.F) {
	f.Add(uint16(2), uint64(2), []byte("abcd"))
	f.Add(uint16(1), uint64(3), []byte("abc"))
	f.Add(uint16(3), uint64(0), []byte{})
	f.Add(uint16(3), uint64(1), []byte("ab"))
	f.Fuzz(func(t *testing.T, width uint16, size uint64, cells []byte) {
		if NewReader(countMinFile(uint64(width), size, cells), ReaderOptions{Databases: 1}).Next(new(Record)) == nil {
			require.Contains(t, []uint64{1, 2, 4, 8}, size)
			require.Len(t, cells, int(width)*int(size))
		}
	})
}
