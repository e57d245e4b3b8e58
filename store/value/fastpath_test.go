package value

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

func TestExtendedMatchesBigFloat(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	digits := func(b []byte, n int) []byte {
		alphabet := []string{"0123456789", "0000000001", "9999999998", "05"}[r.IntN(4)]
		for range n {
			b = append(b, alphabet[r.IntN(len(alphabet))])
		}
		return b
	}
	number := func() (b []byte) {
		if r.IntN(3) == 0 {
			b = append(b, '-')
		}
		switch r.IntN(8) {
		case 0: // a tie when parsed
			return append(strconv.AppendUint(b, r.Uint64()|1<<63, 10), ".5"...)
		case 1: // a tie when printed
			return strconv.AppendFloat(b, float64(r.IntN(1<<20))/(1<<18), 'f', 18, 64)
		case 2:
			return digits(b, r.IntN(41))
		}
		return digits(append(digits(b, r.IntN(1+r.IntN(22))), '.'), r.IntN(30))
	}
	fast := 0
	for range 50000 {
		a, b := number(), number()
		x, okX := ParseFloat(a)
		y, okY := ParseFloat(b)
		bigX, wantX := parseBigFloat(a)
		bigY, wantY := parseBigFloat(b)
		require.True(t, okX == wantX && okY == wantY, "%s, %s", a, b)
		if !okX || !okY {
			continue
		}
		got, _ := x.Add(y)
		want, _ := bigX.Add(bigY)
		require.True(t, x.Compare(bigX) == 0 && got.Compare(want) == 0, "%s + %s", a, b)
		require.Equal(t, string(bigX.AppendTo(nil)), string(x.AppendTo(nil)), "%s", a)
		require.Equal(t, string(want.AppendTo(nil)), string(got.AppendTo(nil)), "%s + %s", a, b)
		if got.large == nil {
			fast++
		}
	}
	require.Greater(t, fast, 25000)
}

// tableLCS is LCS with a full table of lengths.
func tableLCS(a, b []byte) (seq []byte, matches []Match) {
	w := len(b) + 1
	length := make([]int, (len(a)+1)*w)
	for i := range a {
		for j := range b {
			length[(i+1)*w+j+1] = max(length[i*w+j+1], length[(i+1)*w+j])
			if a[i] == b[j] {
				length[(i+1)*w+j+1] = length[i*w+j] + 1
			}
		}
	}
	for i, j := len(a)-1, len(b)-1; i >= 0 && j >= 0; {
		switch {
		case a[i] == b[j]:
			if n := len(matches) - 1; n >= 0 && matches[n].AStart == i+1 && matches[n].BStart == j+1 {
				matches[n] = Match{i, matches[n].AEnd, j, matches[n].BEnd, matches[n].Len + 1}
			} else {
				matches = append(matches, Match{i, i, j, j, 1})
			}
			seq = append(seq, a[i])
			i, j = i-1, j-1
		case length[i*w+j+1] > length[(i+1)*w+j]:
			i--
		default:
			j--
		}
	}
	slices.Reverse(seq)
	return seq, matches
}

func TestLCSMatchesTheFullTable(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		alphabet := 1 << r.IntN(9)
		text := func() []byte {
			b := make([]byte, r.IntN(1<<r.IntN(10)))
			for i := range b {
				b[i] = byte(r.IntN(alphabet))
			}
			return b
		}
		a, b := text(), text()
		wantSeq, wantMatches := tableLCS(a, b)
		seq, matches := LCS(a, b)
		require.Equal(t, string(wantSeq), string(seq))
		require.Equal(t, wantMatches, matches)
		require.Equal(t, "x"+string(wantSeq), string(AppendLCS([]byte("x"), a, b)))
	}
}

func TestRaiseAllWritesTheBytesOfSingleRaises(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for round := range 1000 {
		// Few values in a narrow range of registers make runs split and join.
		span, values, sparseMax := 4<<r.IntN(13), []int{2, 3, 8, 34}[r.IntN(4)], 100+r.IntN(3000)
		base := r.IntN(hllRegisters - span + 1)
		want := NewHLL(nil)
		for range r.IntN(200) {
			want.Raise(base+r.IntN(span), uint8(1+r.IntN(values)), sparseMax)
		}
		var all HLLRegisters
		for range r.IntN(400) {
			all[base+r.IntN(span)] = uint8(1 + r.IntN(values))
		}
		require.True(t, want.MergeInto(&all))
		got := CloneHLL(nil, want)
		for i, count := range all {
			if count > 0 {
				want.Raise(i, count, sparseMax)
			}
		}
		got.RaiseAll(&all, sparseMax)
		want.Forget()
		got.Forget()
		require.True(t, bytes.Equal(want.Bytes(), got.Bytes()), "round %d", round)
	}
}

func TestPackDistinctMatchesAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for range 500 {
		n, width := 1+r.IntN(1<<r.IntN(10)), 1+r.IntN(2)
		p, seen := listpack.New(nil), map[string]bool{}
		for i := range n * width {
			element := []string{"", "m"}[r.IntN(2)] + strconv.Itoa(r.IntN(n*n/2+1))
			p = p.Append([]byte(element))
			if i%width == 0 {
				seen[element] = true
			}
		}
		require.Equal(t, len(seen) == n, packDistinct(p, n, width))
	}
}
