package sparse

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type model map[uint64]string

// check compares a with the model and verifies its invariants.
func check(t *testing.T, a *Array, m model) {
	t.Helper()
	want := slices.Sorted(maps.Keys(m))
	for _, bounds := range [][2]uint64{{0, MaxIndex}, {MaxIndex, 0}} {
		var got []uint64
		a.Scan(bounds[0], bounds[1], func(index uint64, value []byte) bool {
			got = append(got, index)
			return m[index] == string(value)
		})
		if bounds[0] > 0 {
			slices.Reverse(got)
		}
		require.True(t, slices.Equal(want, got), "scan of %v", bounds)
	}
	require.Equal(t, len(m), a.Count())
	if len(want) > 0 {
		require.Equal(t, want[len(want)-1]+1, a.End())
	}
	var chunks, slots int
	var bytes int64
	for _, p := range a.pages {
		chunks, slots = chunks+len(p.refs), slots+cap(p.refs)
		for _, ref := range p.refs {
			last, count := offset{}.seek(ref.chunk.run(), MaxIndex+1)
			require.True(t, ref.first == firstIndex(ref.chunk.run()) && int64(count) == ref.chunk.count && int64(last.bytes) == ref.chunk.used)
			require.True(t, ref.chunk.fits(&edit{}))
			bytes += ref.chunk.Size()
		}
	}
	require.Equal(t, []int64{int64(chunks), int64(slots), bytes}, []int64{int64(a.chunks), int64(a.refSlots), a.owner.Bytes()})
}

func TestAgainstModel(t *testing.T) {
	for seed, span := range []uint64{8, 100, 1000, 20000, MaxIndex} {
		rnd := rand.New(rand.NewPCG(uint64(seed), 1))
		var a, clone Array
		m, cloned := model{}, model{}
		for step := range 12000 {
			index := rnd.Uint64N(span)
			if rnd.IntN(20) == 0 {
				index = MaxIndex - index
			}
			switch op := rnd.IntN(100); {
			case op < 70:
				value := strings.Repeat(strconv.Itoa(step), []int{0, 1, 1, 1, 3, 20, 20, 1000}[rnd.IntN(8)])
				_, existed := m[index]
				require.Equal(t, !existed, a.Set(index, []byte(value)))
				m[index] = value
			case op < 85:
				value, found := a.Get(index)
				want, exists := m[index]
				require.True(t, found == exists && string(value) == want)
			case op < 99:
				before := len(m)
				delete(m, index)
				require.Equal(t, before-len(m), a.Delete(index, index))
			default:
				high, before := index+min(MaxIndex-index, rnd.Uint64N(span/20+8)), len(m)
				maps.DeleteFunc(m, func(i uint64, _ string) bool { return index <= i && i <= high })
				require.Equal(t, before-len(m), a.Delete(index, high))
			}
			if a.Packed() {
				a.Load(a.AppendPayload(nil))
			}
			if step%1000 == 0 {
				check(t, &a, m)
				check(t, &clone, cloned)
				clone, cloned = a.Clone(), maps.Clone(m)
			}
		}
		require.Equal(t, len(m), a.Delete(0, MaxIndex))
		require.Zero(t, a.End())
		check(t, &a, nil)
		check(t, &clone, cloned)
	}
}

func TestMemoryFollowsTheElements(t *testing.T) {
	const n = 50000
	for name, index := range map[string]func(i uint64) uint64{
		"ascending":  func(i uint64) uint64 { return i },
		"descending": func(i uint64) uint64 { return min(i/ChunkEntries, 1)*(2*n-2*i) + i },
		"scattered":  func(i uint64) uint64 { return i * 0x9e3779b97f4a7c15 % MaxIndex },
	} {
		var a Array
		for i := range uint64(n) {
			a.Set(index(i), []byte("12345678"))
		}
		require.Less(t, a.MemBytes(), int64(28*n), name)
		for i := range uint64(n) {
			if i%100 != 0 {
				a.Delete(index(i), index(i))
			}
		}
		require.Less(t, a.MemBytes(), int64(64*n/100), name)
	}
}

func TestWriteAfterCloneCopiesOnePageAndOneChunk(t *testing.T) {
	var a Array
	for i := range uint64(100000) {
		a.Set(i, []byte("old"))
	}
	clone := a.Clone()
	a.Set(50000, []byte("new"))
	var pages, chunks int
	for i, p := range a.pages {
		if &p.refs[0] != &clone.pages[i].refs[0] {
			pages++
		}
		for slot, ref := range p.refs {
			if ref != clone.pages[i].refs[slot] {
				chunks++
			}
		}
	}
	value, _ := clone.Get(50000)
	require.True(t, pages == 1 && chunks == 1 && string(value) == "old")
}

func TestResizedRingKeepsTheNewestElements(t *testing.T) {
	for _, size := range []uint64{3, 700, 2000} {
		var a Array
		for i := range 1500 {
			a.Push(1000, []byte(strconv.Itoa(i)))
		}
		kept, m := min(size, 1000), model{}
		for i := range kept {
			m[i] = strconv.FormatUint(1500-kept+i, 10)
		}
		require.Equal(t, kept%size, a.Push(size, []byte("new")))
		m[kept%size] = "new"
		check(t, &a, m)
	}
}
