package quicklist

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func randomJob(random *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"class":"Mailer","queue":"default","retry":true,"pad":"%150s","args":[%d],"jid":"%016x%016x"}`,
		"", random.Uint32(), random.Uint64(), random.Uint64())
}

// compressedJobs returns a queue whose inner nodes are compressed.
func compressedJobs(tb testing.TB, random *rand.Rand, n int) *List {
	l, p := New(), pool.New(arena.NewArena())
	tb.Cleanup(p.Close)
	p.Codec.SetEnabled(true)
	new(pool.Visitor).Attach(l, p)
	for range n {
		l.Push(randomJob(random), false, -2)
	}
	l.CompressNodes(new(dictionary.Buffer), math.MaxInt)
	return l
}

func TestFiltersRuleOutMostNodes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	l, ruledOut := compressedJobs(t, random, 5000), 0
	const searches = 100
	for range searches {
		absent := probe{element: randomJob(random)}
		for _, nd := range l.row.nodes() {
			if nd.lacks(&absent) {
				ruledOut++
			}
		}
	}
	require.Greater(t, ruledOut, searches*l.Nodes()*3/4)
}

func BenchmarkSearch(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 2))
	compressed, plain := compressedJobs(b, random, 30_000), New()
	for range compressed.Len() {
		plain.Push(randomJob(random), false, -2)
	}
	for i, l := range []*List{plain, compressed} {
		b.Run([]string{"plain", "compressed"}[i], func(b *testing.B) {
			for b.Loop() {
				l.Index(0, l.Len(), randomJob(random), false)
			}
		})
	}
}
