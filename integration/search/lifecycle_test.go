//go:build integration

package search

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

var percent = flag.Float64("search.percent", 1.2, "size of TestLifecycle; 100 is 100,000 embeddings and 500,000 texts")

const (
	dimensions = 1536
	// The shard under test has the slots below shardSlots. Two others have one each, so that its failure leaves a quorum.
	shardSlots = slot.Count - 2
)

// corpus generates documents. It is immutable.
type corpus struct {
	vectorKeys, textKeys []string // sorted
	noise                []float32
}

func newCorpus(vectors, texts int) *corpus {
	keys := func(prefix string, n int) (keys []string) {
		for i := 0; len(keys) < n; i++ {
			if key := fmt.Sprintf("%s%07d", prefix, i); slot.OfString(key) < shardSlots {
				keys = append(keys, key)
			}
		}
		return keys
	}
	c, random := &corpus{keys("vector:", vectors), keys("text:", texts), make([]float32, 1<<20)}, rand.New(rand.NewPCG(1, 2))
	for i := range c.noise {
		c.noise[i] = float32(random.NormFloat64())
	}
	return c
}

// vector returns a point near one of 64 topics and one of 2,048 subtopics.
func (c *corpus) vector(i, version int) string {
	random := rand.New(rand.NewPCG(uint64(i), uint64(version)))
	topic := random.IntN(2048)
	a, b, own := c.noise[topic%64*dimensions:], c.noise[1<<17+topic*400:], c.noise[random.IntN(len(c.noise)-dimensions):]
	blob := make([]byte, 0, 4*dimensions)
	for k := range dimensions {
		blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(a[k]+b[k]+own[k]/2))
	}
	return string(blob)
}

func (c *corpus) writeVector(i, version int) []string {
	return []string{"HSET", c.vectorKeys[i], "v", c.vector(i, version)}
}

// writeText gives every hundredth document the word "marked", in all of its versions.
func (c *corpus) writeText(i, version int) []string {
	random := rand.New(rand.NewPCG(uint64(i), uint64(version)))
	words, zipf := []string{[]string{"marked", "plain"}[min(i%100, 1)]}, rand.NewZipf(random, 1.1, 10, 1e6)
	for range 30 {
		words = append(words, fmt.Sprintf("w%x", zipf.Uint64()))
	}
	return proc.Words("HSET", c.textKeys[i], "t", strings.Join(words, " "), "g", i%50, "n", random.IntN(10000))
}

// traffic queries and rewrites the documents through a node that no step disturbs.
type traffic struct {
	*corpus
	t        *testing.T
	endpoint *proc.Node

	mu               sync.Mutex // guards the fields below
	answered         time.Time  // when the last pair of queries was complete
	longest          time.Duration
	queries, nearest int // KNN queries, and those that found the document with the query's vector
	writes           int
}

func isTransient(err error) bool {
	code, _, _ := strings.Cut(err.Error(), " ")
	return slices.Contains([]string{"LOADING", "CLUSTERDOWN", "TRYAGAIN", "Timeout"}, code)
}

// pace keeps the traffic from taking the processors that the measured steps need.
func pace(ctx context.Context, interval time.Duration, request func(random *rand.Rand)) {
	for random, tick := rand.New(rand.NewPCG(3, 4)), time.Tick(interval); ; request(random) {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
	}
}

// query asks for an even vector, which write leaves alone.
func (tr *traffic) query(random *rand.Rand) {
	i := random.IntN(len(tr.vectorKeys)) &^ 1
	replies := tr.endpoint.Send(strings.Fields("FT.SEARCH texts marked NOCONTENT"),
		proc.Words("FT.SEARCH", "vectors", "*=>[KNN 10 @v $q]", "NOCONTENT", "DIALECT", 2, "PARAMS", 2, "q", tr.vector(i, 0)))
	for _, reply := range replies {
		if err := reply.Err(); err != nil {
			assert.True(tr.t, isTransient(err), "a query failed: %v", err)
			return
		}
	}
	assert.EqualValues(tr.t, (len(tr.textKeys)+99)/100, replies[0].Elems[0].Int)
	assert.Len(tr.t, replies[1].Elems, 11)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.longest, tr.answered = max(tr.longest, time.Since(tr.answered)), time.Now()
	tr.queries++
	if slices.Contains(replies[1].Texts(), tr.vectorKeys[i]) {
		tr.nearest++
	}
}

func (tr *traffic) write(random *rand.Rand) {
	version := 1 + random.IntN(1000)
	for _, reply := range tr.endpoint.Send(tr.writeText(random.IntN(len(tr.textKeys)), version), tr.writeVector(random.IntN(len(tr.vectorKeys)-1)|1, version)) {
		if err := reply.Err(); err != nil {
			assert.NotContains(tr.t, err.Error(), "OOM") // a stopped primary causes several other errors
			return
		}
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.writes++
}

// readPage repeats a read that fails while the shard is unavailable.
func (tr *traffic) readPage(entry *proc.Node, e *export) {
	if e.id == 0 {
		return
	}
	if reply := entry.Reply("FT.CURSOR", "READ", e.index, e.id); reply.Err() == nil {
		e.add(reply)
	} else {
		assert.True(tr.t, isTransient(reply.Err()), "a read of the cursor failed: %v", reply.Err())
	}
}

// awaitService waits for queries and writes that began after the call. It returns the longest time without answers since the last call.
func (tr *traffic) awaitService() (longest time.Duration) {
	counts := func() (queries, writes int) {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		longest, tr.longest = max(longest, tr.longest), 0
		return tr.queries, tr.writes
	}
	queries, writes := counts()
	tr.endpoint.Await("queries and writes", func() bool { q, w := counts(); return q > queries+1 && w > writes+1 })
	return longest
}

// forgetGaps starts a new measurement of the longest time without answers.
func (tr *traffic) forgetGaps() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.longest, tr.answered = 0, time.Now()
}

// TestLifecycle takes a shard through a restart, a full sync, a failover and a reshard, with maxmemory, queries, writes and an open
// cursor. It prints how long each step took until the keys were served and until the indexes were complete, and the longest time in
// which the cluster answered no query.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	docs := newCorpus(int(*percent*1000), int(*percent*5000))
	c := proc.NewCluster(t, "--save", "86400 1", "--appendonly", "no", "--cluster-node-timeout", "5000", "--repl-diskless-sync-delay", "0")
	timeout := proc.Patience + time.Duration(*percent)*20*time.Second
	port := proc.FreePort(t)
	first, target, entry := c.NewNode(), c.NewNode(), c.NewNode("--cluster-endpoint-port", fmt.Sprint(port))
	endpoint := proc.NewNodeAt(t, port)
	for _, n := range []*proc.Node{first, target, entry, endpoint} {
		n.Patience = timeout
	}
	c.Start(c.Nodes...)
	first.Must("CLUSTER", "ADDSLOTSRANGE", 0, shardSlots-1)
	for i, n := range []*proc.Node{target, entry} {
		n.Must("CLUSTER", "ADDSLOTS", shardSlots+i)
		n.MustRetry("CLUSTER", "MEET", first.Host, first.Port)
	}
	c.AwaitHealthy(entry)
	entry.AwaitReply("OK", strings.Fields("FT._CREATEIFNX texts PREFIX 1 text: SCHEMA t TEXT g TAG n NUMERIC"))
	entry.AwaitReply("OK", strings.Fields("FT._CREATEIFNX vectors PREFIX 1 vector: SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DISTANCE_METRIC COSINE DIM"), dimensions)
	awaitIndexes := func(nodes ...*proc.Node) {
		for _, n := range nodes {
			n.AwaitInfo("search_number_of_indexes", "2")
			n.AwaitInfo("search_indexes_building", "0")
		}
		entry.Await("the links of written and moved vectors", func() bool {
			info := entry.Reply("FT.INFO", "vectors")
			at := slices.Index(info.Texts(), "indexing")
			return at >= 0 && info.Elems[at+1].Int == 0
		})
	}
	awaitIndexes(c.Nodes...)

	began := time.Now()
	load(first, len(docs.textKeys), func(i int) []string { return docs.writeText(i, 0) })
	load(first, len(docs.vectorKeys), func(i int) []string { return docs.writeVector(i, 0) })
	loaded := time.Since(began)
	awaitIndexes(first)
	fmt.Printf("%d embeddings and %d texts take %d MB, of which the indexes take %d MB\n\n", len(docs.vectorKeys), len(docs.textKeys),
		first.Number("used_memory")>>20, first.Number("search_used_memory_indexes")>>20)
	fmt.Printf("| Step | Keys served | Queries at normal speed | Longest time without answers |\n|---|--:|--:|--:|\n")
	fmt.Printf("| Bulk load | %.1f s | %.1f s | |\n", loaded.Seconds(), time.Since(began).Seconds())

	maxMemory := fmt.Sprint(first.Number("used_memory")*11/10 + 24<<20) // the constant covers the backlog and the open segments
	c.Directives = append(c.Directives, "--maxmemory", maxMemory)
	for _, n := range c.Nodes {
		n.Must("CONFIG", "SET", "maxmemory", maxMemory)
	}
	first.Await("the graph cache", func() bool { files, _ := os.ReadDir(first.Path("dump.rdb.graphs")); return len(files) > 0 })

	tr := &traffic{corpus: docs, t: t, endpoint: endpoint, answered: time.Now()}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	clients.Go(func() { pace(ctx, 50*time.Millisecond, tr.query) })
	clients.Go(func() { pace(ctx, 20*time.Millisecond, tr.write) })

	// A step's times begin after prepare, and the nodes that it returns have new keys.
	step := func(name string, prepare func(), run func() []*proc.Node) {
		cursor := openExport(entry, "texts", "WITHCURSOR", "COUNT", 100)
		reading, pause := context.WithCancel(ctx)
		var reader sync.WaitGroup
		defer reader.Wait()
		defer pause()
		reader.Go(func() { pace(reading, time.Second, func(*rand.Rand) { tr.readPage(entry, cursor) }) })
		tr.awaitService()
		prepare()
		tr.forgetGaps()
		began := time.Now()
		nodes := run()
		served := time.Since(began)
		awaitIndexes(nodes...)
		complete := time.Since(began)
		fmt.Printf("| %s | %.1f s | %.1f s | %.1f s |\n", name, served.Seconds(), complete.Seconds(), tr.awaitService().Seconds())
		pause()
		reader.Wait()
		require.True(t, slices.Equal(docs.textKeys, cursor.finish(entry)), "%s: the cursor delivered %d rows", name, len(cursor.keys))
	}
	step("Restart", first.Stop, func() []*proc.Node { return []*proc.Node{first.Start()} })

	var second *proc.Node
	step("Full sync", func() {
		second = c.NewNode()
		second.Patience = timeout
		c.Join(second.Start(), entry)
	}, func() []*proc.Node { return []*proc.Node{c.Replicate(second, first)} })

	step("Failover", c.AwaitReady, func() []*proc.Node {
		c.Kill(first)
		second.AwaitInfo("role", "master")
		return []*proc.Node{second}
	})

	step("Reshard", func() {
		c.AwaitReplicating(first.Start(), second)
		awaitIndexes(first)
		c.AwaitHealthy(entry)
	}, func() []*proc.Node {
		limit, cancel := context.WithTimeout(ctx, timeout) // c.Tool allows too little time for the full size
		defer cancel()
		out, err := exec.CommandContext(limit, proc.Binary(), "cluster", "reshard", entry.Addr(),
			"--from", second.ID, "--to", target.ID, "--slots", fmt.Sprint(shardSlots/2), "--yes").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return []*proc.Node{target, second}
	})

	stop()
	clients.Wait()
	fmt.Printf("\n%d of %d KNN queries found the document that has their vector\n", tr.nearest, tr.queries)
	assert.GreaterOrEqual(t, tr.nearest, tr.queries*9/10)
}
