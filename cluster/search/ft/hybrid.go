package ft

import (
	"strconv"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/expr"
)

// Hybrid is a parsed FT.HYBRID. It is immutable.
type Hybrid struct {
	Text, Vector Search

	fusion fusion
	final  *Request // the steps that follow the fusion
	sum    int      // its column for the fused score
}

// fusion is the COMBINE clause.
type fusion struct {
	linear      bool
	window      int
	constant    float64 // of RRF
	alpha, beta float64 // of LINEAR
}

// share returns what a search adds to a document's score. Ranks start at 1.
func (f *fusion) share(rank int, weight, score float64) float64 {
	if f.linear {
		return float64(weight * score)
	}
	return 1 / (f.constant + float64(rank))
}

// similarity turns a distance into a score that is higher for a nearer vector.
func (o *vectorOptions) similarity(distance float64) float64 {
	if o.metric == metricL2 {
		return 1 / (1 + distance)
	}
	return 1 - distance/2
}

func (h *Hybrid) textScore(score float64) float64 {
	if h.Text.onlyFilters {
		return 0
	}
	return score
}

// Timeout is 0 if the command sets none.
func (h *Hybrid) Timeout() time.Duration { return h.final.Timeout }

// Fuse ranks the merged answers of the two searches, and runs the final steps. Ranks within a shard would make the result depend on the
// number of shards. A document that both searches have found takes its fields from the text search.
func (h *Hybrid) Fuse(text, vector *Answer, sc Scope) (*Answer, error) {
	f := fuser{Hybrid: h, meter: meter{Scope: sc}, positions: map[string]int{}}
	f.add(&h.Text, text.rows, h.fusion.alpha, h.textScore)
	f.add(&h.Vector, vector.rows, h.fusion.beta, h.Vector.Request.vectorQueries()[0].field.vector.similarity)
	if f.err != nil {
		return nil, f.err
	}
	return h.final.Merge([]*Result{{single: true, rows: f.rows}}, sc)
}

// fuser builds the fused rows of one command.
type fuser struct {
	*Hybrid
	meter
	rows      []row
	positions map[string]int // in rows, by key
}

func (f *fuser) add(s *Search, found []row, weight float64, scoreOf func(float64) float64) {
	sources := f.sourcesIn(s)
	for i := 0; i < len(found) && f.spend(64) == nil; i++ {
		fused := f.rowOf(&found[i], sources)
		score := scoreOf(floatOf(&found[i].values[s.score]))
		fused.values[f.sum] = expr.Number(floatOf(&fused.values[f.sum]) + f.fusion.share(i+1, weight, score))
		if s.yield >= 0 {
			fused.values[s.yield] = expr.Number(score)
		}
	}
}

// sourcesIn returns, for each column of the fused rows, the column of a search that has loaded it, or -1.
func (h *Hybrid) sourcesIn(s *Search) []int {
	sources := make([]int, len(h.final.columns))
	for at := range sources {
		if h.final.columns[at].kind == contentColumn {
			sources[at] = s.Request.layout.content
		} else {
			sources[at] = s.column(strconv.Itoa(at))
		}
	}
	return sources
}

// rowOf returns the fused row of a document, which it adds with the score 0 if the document is new.
func (f *fuser) rowOf(found *row, sources []int) *row {
	if at, known := f.positions[string(found.key)]; known {
		return &f.rows[at]
	}
	fused := row{key: found.key, values: make([]expr.Value, len(sources))}
	for at, source := range sources {
		if source >= 0 {
			fused.values[at] = found.values[source]
		} else if f.final.columns[at].kind == keyColumn {
			fused.values[at] = expr.Text(found.key)
		}
	}
	fused.values[f.sum] = expr.Number(0)
	f.hold(fused.size() + mapEntryBytes + len(found.key))
	f.positions[string(found.key)] = len(f.rows)
	f.rows = append(f.rows, fused)
	return &f.rows[len(f.rows)-1]
}

// WriteHybrid writes the reply of FT.HYBRID.
func (a *Answer) WriteHybrid(w *resp.Writer, elapsed time.Duration) {
	w.Map(4)
	w.Simple("total_results")
	w.Int(int64(a.total))
	w.Simple("results")
	w.Array(len(a.rows))
	for i := range a.rows {
		a.writeFields(w, &a.rows[i])
	}
	w.Simple("warnings")
	w.Array(0)
	w.Simple("execution_time")
	w.Double(float64(elapsed.Microseconds()) / 1000)
}
