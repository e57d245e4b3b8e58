package quicklist

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// checkCompression requires that node k is compressed if it should be, and that the outermost nodes are not.
func checkCompression(t *testing.T, l *List, k int) {
	t.Helper()
	nd, last := l.row.at(k), l.row.len()-1
	if l.depth == 0 || k == 0 || k == last {
		require.Zero(t, nd.rawBytes, "node %d of %d", k, last)
	} else if k >= l.depth && k <= last-l.depth && nd.size() >= minCompressBytes {
		require.True(t, nd.rawBytes != 0 || nd.incompressible, "node %d of %d", k, last)
	}
}

func queue(depth int, element func(i int) []byte) *List {
	l := New()
	l.SetDepth(depth)
	for i := range 5000 {
		l.Push(element(i), true, -2)
	}
	return l
}

func job(i int) []byte {
	return fmt.Appendf(nil, `{"class":"ReportMailer","queue":"default","retry":true,"args":[%d,"weekly"]}`, i)
}

func TestCompressionSavesMemory(t *testing.T) {
	require.Less(t, queue(1, job).Bytes(), queue(0, job).Bytes()/4)
}

func TestRandomDataIsNotCompressed(t *testing.T) {
	random := func(i int) []byte {
		b := make([]byte, 200)
		_, err := rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)}).Read(b)
		require.NoError(t, err)
		return b
	}
	require.Equal(t, queue(0, random).Bytes(), queue(1, random).Bytes())
}

func TestCloneOfACompressedListIsIndependent(t *testing.T) {
	l := queue(1, job)
	want, clone := contents(l), l.Clone()
	for i := 0; i < l.Len(); i += 50 {
		l.Set(i, []byte("changed"), -2)
	}
	require.Equal(t, 100, l.Remove([]byte("changed"), 0, false))
	l.Delete(0, 2000)
	check(t, clone, want)

	var found []int
	clone.Matches(job(2500), clone.Len(), false, func(i int) bool { found = append(found, i); return true })
	require.Equal(t, []int{2499}, found)
	require.Equal(t, 2499, clone.Index(0, clone.Len(), job(2500), false))
	require.Equal(t, 2499, clone.Index(clone.Len()-1, clone.Len(), job(2500), true))

	loaded := New()
	clone.EachNode(func(b []byte, _ bool) { loaded.AddPack(b, listpack.Pack(b).Len()) })
	check(t, loaded, want)
}
