package ft

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

var modelWords = strings.Fields("amber birch cedar cobalt coral denim flint hemp iron oak")

type modelDoc struct {
	key                    string
	title, body, tags      []string
	price                  float64
	place                  value.GeoPoint
	vector                 []float64
	expiresAt, titleExpiry int64
}

// model is a cluster of shards that all hold every key, as during a migration, and each answer for some slots.
type model struct {
	*rand.Rand
	t      *testing.T
	shards []*shard
	docs   map[string]*modelDoc
	now    int64
	target []float64
}

func (m *model) words(n int) (words []string) {
	for range n {
		words = append(words, modelWords[m.IntN(1+m.IntN(len(modelWords)))])
	}
	return words
}

func (m *model) point() []float64 {
	return []float64{float64(m.IntN(21) - 10), float64(m.IntN(21) - 10)}
}

func (m *model) write() {
	sometimes := func() int64 { return int64(m.IntN(8)/7) * (m.now + m.Int64N(9)) }
	d := &modelDoc{
		fmt.Sprint("k", m.IntN(400)), m.words(m.IntN(4)), m.words(m.IntN(9)), m.words(2), float64(m.IntN(100) - 20),
		value.GeoPoint{Lon: m.Float64(), Lat: m.Float64()}, m.point(), sometimes(), sometimes(),
	}
	price, action := fmt.Sprint(d.price), m.IntN(12)
	m.docs[d.key] = d
	if action < 3 {
		price = "invalid"
		delete(m.docs, d.key)
	}
	for i, s := range m.shards {
		src := s.hashOf(d.expiresAt, d.titleExpiry, "title", strings.Join(d.title, ", "), "body", strings.ToUpper(strings.Join(d.body, " the ")),
			"tags", strings.Join(d.tags, " ,"), "brand", d.tags[0], "price", price, "v", blobOf(d.vector...), "at", fmt.Sprint(d.place.Lon, ",", d.place.Lat))
		if action < 2 {
			src = nil
		}
		s.set(d.key, src)
		if m.IntN(1+20*i) == 0 {
			s.Maintain()
		}
	}
}

func (m *model) tick() {
	m.now++
	m.target = m.point()
	for _, s := range m.shards {
		s.now = m.now
	}
	for key, d := range m.docs {
		if d.expiresAt != 0 && d.expiresAt < m.now {
			delete(m.docs, key)
		} else if d.titleExpiry != 0 && d.titleExpiry < m.now {
			d.title = nil
		}
	}
}

type condition struct {
	query string
	holds func(*modelDoc) bool
}

func (m *model) condition(depth int) condition {
	if depth > 0 {
		a, b := m.condition(depth-1), m.condition(m.IntN(depth))
		return []condition{
			{"(" + a.query + " " + b.query + ")", func(d *modelDoc) bool { return a.holds(d) && b.holds(d) }},
			{"(" + a.query + "|" + b.query + ")", func(d *modelDoc) bool { return a.holds(d) || b.holds(d) }},
			{"(" + a.query + " ~" + b.query + ")", a.holds},
			{"-" + a.query, func(d *modelDoc) bool { return !a.holds(d) }},
		}[m.IntN(4)]
	}
	w, n := m.words(2), float64(1+m.IntN(60))
	hasWord := func(test func(string, string) bool, part string) func(*modelDoc) bool {
		return func(d *modelDoc) bool {
			return slices.ContainsFunc(slices.Concat(d.title, d.body), func(s string) bool { return test(s, part) })
		}
	}
	apart := func(words []string, low, high int) (found bool) {
		for i, a := range words {
			for j, b := range words {
				found = found || a == w[0] && b == w[1] && j-i >= low && j-i <= high
			}
		}
		return found
	}
	all := []condition{
		{"(*)", func(*modelDoc) bool { return true }},
		{w[0], hasWord(strings.EqualFold, w[0])},
		{"%x" + w[0][1:] + "%", hasWord(strings.EqualFold, w[0])},
		{w[0][:2] + "*", hasWord(strings.HasPrefix, w[0][:2])},
		{"*" + w[0][2:], hasWord(strings.HasSuffix, w[0][2:])},
		{"w'*" + w[0][1:3] + "*'", hasWord(strings.Contains, w[0][1:3])},
		{"@title:" + w[0], func(d *modelDoc) bool { return slices.Contains(d.title, w[0]) }},
		{`"` + w[0] + " " + w[1] + `"`, func(d *modelDoc) bool { return apart(d.title, 1, 1) || apart(d.body, 1, 1) }},
		{"@body:(" + w[0] + " " + w[1] + ")=>{$slop:1}", func(d *modelDoc) bool { return apart(d.body, -2, 2) }},
		{"@tags:{" + w[0] + " | " + w[1] + "}", func(d *modelDoc) bool { return slices.Contains(d.tags, w[0]) || slices.Contains(d.tags, w[1]) }},
		{fmt.Sprintf("@price:[(%v %v]", n-30, n), func(d *modelDoc) bool { return d.price > n-30 && d.price <= n }},
		{fmt.Sprintf("@v:[VECTOR_RANGE %v $q]", n), func(d *modelDoc) bool { return squaredDistance(d.vector, m.target) <= n }},
		{fmt.Sprintf("@at:[0.5 0.5 %v km]", n), func(d *modelDoc) bool {
			return value.GeoDistance(value.GeoPointOf(value.GeoScore(d.place)), value.GeoPoint{Lon: 0.5, Lat: 0.5}) <= 1000*n
		}},
	}
	return all[m.IntN(len(all))]
}

func (m *model) gather(command, query, options string) resp.Value {
	r, err := m.shards[0].parse(slices.Concat(argv(command, query), argv(options+" DIALECT 2 PARAMS 2 q", blobOf(m.target...))))
	require.NoError(m.t, err, query)
	return readReply(m.t, 2, m.merge(r).Write)
}

// merge asks each shard for some slots, and two of them for the same open slots.
func (m *model) merge(r *Request) *Answer {
	cuts := []int{0, 1 + m.IntN(8000), 9000, 15000, slot.Count}
	part := func(i int) (*shard, Scope) {
		s, at := m.shards[i%3], min(i, 3)
		sc, slots := s.scope(), slot.SetOf(slot.Range{First: slot.Slot(cuts[at]), Last: slot.Slot(cuts[at+1] - 1)})
		sc.Slots, sc.Single = &slots, at == 3
		return s, sc
	}
	var sum Stats
	for i := 0; i < 4 && r.NeedsStats(); i++ {
		s, sc := part(i)
		stats, err := s.Stats(r, sc)
		require.NoError(m.t, err)
		stats, err = DecodeStats(stats.Encode())
		require.NoError(m.t, err)
		sum.Add(stats)
	}
	results := make([]*Result, 5)
	for i := range results {
		s, sc := part(i)
		result, err := s.Run(r, sc, &sum)
		require.NoError(m.t, err)
		results[i], err = r.DecodeResult(result.Encode())
		require.NoError(m.t, err)
	}
	a, err := r.Merge(results, Scope{})
	require.NoError(m.t, err)
	return a
}

func (m *model) matches(c condition, by func(*modelDoc) float64) []*modelDoc {
	docs := slices.DeleteFunc(slices.Collect(maps.Values(m.docs)), func(d *modelDoc) bool { return !c.holds(d) })
	slices.SortFunc(docs, func(a, b *modelDoc) int { return cmp.Or(cmp.Compare(by(a), by(b)), cmp.Compare(a.key, b.key)) })
	return docs
}

func (m *model) check(c condition) {
	docs := m.matches(c, func(d *modelDoc) float64 { return -d.price })
	want := fmt.Sprint("[", len(docs))
	for _, d := range docs[min(3, len(docs)):min(15, len(docs))] {
		want += fmt.Sprintf(" %s [brand %s]", d.key, d.tags[0])
	}
	require.Equal(m.t, want+"]", render(m.gather("SEARCH", c.query, "SORTBY price DESC LIMIT 3 12 RETURN 1 brand")), c.query)
	require.Equal(m.t, m.shards[1].ask(m.t, "SEARCH", c.query, "WITHSCORES", "DIALECT", "2", "PARAMS", "2", "q", blobOf(m.target...)),
		render(m.gather("SEARCH", c.query, "WITHSCORES")), "scores depend on placement: %s", c.query)

	groups := map[string][]*modelDoc{}
	for _, d := range docs {
		groups[d.tags[0]] = append(groups[d.tags[0]], d)
	}
	want = fmt.Sprint("[", len(groups))
	for _, brand := range slices.Sorted(maps.Keys(groups)) {
		g, sum, squares, distinct := groups[brand], 0.0, 0.0, map[float64]bool{}
		for _, d := range g {
			sum, squares, distinct[d.price] = sum+d.price, squares+d.price*d.price, true
		}
		want += fmt.Sprintf(" [brand %s n %d sum %v low %v median %v distinct %d top %s spread %d]",
			brand, len(g), sum, g[len(g)-1].price, g[len(g)/2].price, len(distinct), g[0].key, int(float64(len(g))*squares-sum*sum))
	}
	require.Equal(m.t, want+"]", render(m.gather("AGGREGATE", c.query, `GROUPBY 1 @brand REDUCE COUNT 0 AS n REDUCE SUM 1 @price AS sum
		REDUCE MIN 1 @price AS low REDUCE QUANTILE 2 @price 0.5 AS median REDUCE COUNT_DISTINCT 1 @price AS distinct
		REDUCE FIRST_VALUE 4 @__key BY @price DESC AS top REDUCE STDDEV 1 @price AS spread APPLY floor(@spread^2*@n*(@n-1)+0.5) AS spread`)), c.query)

	docs = m.matches(c, func(d *modelDoc) float64 { return squaredDistance(d.vector, m.target) })
	want = fmt.Sprint("[", min(7, len(docs)))
	for _, d := range docs[:min(7, len(docs))] {
		want += fmt.Sprintf(" %s [d %v]", d.key, squaredDistance(d.vector, m.target))
	}
	require.Equal(m.t, want+"]", render(m.gather("SEARCH", c.query+"=>[KNN 7 @v $q AS d]", "RETURN 1 d")), c.query)
}

func (m *model) checkBM25(word string) {
	frequency := func(d *modelDoc) float64 {
		return float64(2*strings.Count(fmt.Sprint(d.title), word) + strings.Count(fmt.Sprint(d.body), word))
	}
	all, containing, words := float64(len(m.docs)), 0.0, 0.0
	for _, d := range m.docs {
		containing, words = containing+min(frequency(d), 1), words+float64(len(d.title)+len(d.body))
	}
	reply := m.gather("SEARCH", word, "NOCONTENT WITHSCORES").Texts()
	require.Equal(m.t, fmt.Sprint(containing), reply[0])
	for pair := range slices.Chunk(reply[1:], 2) {
		d := m.docs[pair[0]]
		f, relative := frequency(d), float64(len(d.title)+len(d.body))/(words/all)
		got, _ := parseNumber(pair[1])
		require.InEpsilon(m.t, math.Log(1+(all-containing+0.5)/(containing+0.5))*f*2.2/(f+1.2*(0.25+0.75*relative)), got, 1e-9)
	}
}

func FuzzAgainstModel(f *testing.F) {
	f.Add(uint64(1))
	f.Add(uint64(2))
	f.Fuzz(func(t *testing.T, seed uint64) {
		m := &model{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, docs: map[string]*modelDoc{}, now: 1}
		for _, size := range []int{7, 70, openDocs} {
			s := newShard(t, "i SCHEMA title TEXT WEIGHT 2 body TEXT tags TAG price NUMERIC at GEO "+
				"v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 brand TAG "+[]string{"", "SORTABLE"}[seed%2])
			s.openDocs, m.shards = size, append(m.shards, s)
		}
		for range 120 {
			for range m.IntN(30) {
				m.write()
			}
			m.tick()
			m.check(m.condition(m.IntN(4)))
			m.checkBM25(m.words(1)[0])
			m.checkScorers(m.condition(m.IntN(3)), m.words(1)[0])
			m.checkSpelling(m.words(1)[0])
			m.checkHybrid(m.conditionWithoutVectors(), m.conditionWithoutVectors())
			require.EqualValues(t, len(m.docs), m.shards[0].Info(m.shards[0].scope()).Docs)
		}
	})
}
