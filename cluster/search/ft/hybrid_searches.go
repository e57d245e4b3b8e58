package ft

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// The names of the scores in the two aggregations.
const (
	scoreName    = "__score"
	distanceName = "__hybrid_distance"
)

const (
	errVectorClause resp.Error = "ERR The queries of FT.HYBRID cannot contain KNN or VECTOR_RANGE"
	errOpenFilter   resp.Error = "Syntax error in the FILTER of VSIM"
)

// Search is one of the two searches of FT.HYBRID, as an ordinary aggregation that returns a window of rows, best first.
type Search struct {
	Args    [][]byte // of FT.AGGREGATE
	Request *Request // parsed from Args

	score int // the column of the score or the distance
	yield int // the column of the fused rows for this search's score, or -1
	// onlyFilters says that the text search scores no word. Its matches then add nothing to LINEAR, although FT.AGGREGATE gives each
	// its document's score.
	onlyFilters bool
}

// commonArguments returns the arguments that both searches have. They load each source of final under the number of its column.
func commonArguments(final *Request, params map[string][]byte) (args []string) {
	var loads []string
	for _, at := range final.sources {
		switch c := &final.columns[at]; {
		case c.kind == contentColumn:
			args = append(args, "LOAD", "*")
		case c.field != nil:
			loads = append(loads, "@"+c.field.Name, "AS", strconv.Itoa(at))
		case c.kind >= loadedColumn:
			loads = append(loads, "@"+string(c.source.name), "AS", strconv.Itoa(at))
		}
	}
	args = append(append(args, "LOAD", strconv.Itoa(len(loads))), loads...)
	args = append(args, "DIALECT", "2", "PARAMS", strconv.Itoa(2*len(params)))
	for _, name := range slices.Sorted(maps.Keys(params)) {
		args = append(args, name, string(params[name]))
	}
	return args
}

func (s *Search) parse(d *Definition, index []byte, query string, options ...[]string) (err error) {
	s.Args = [][]byte{index, []byte(query)}
	for _, word := range slices.Concat(options...) {
		s.Args = append(s.Args, []byte(word))
	}
	s.Request, err = ParseAggregate(d, s.Args)
	return err
}

// parseWithoutVectors parses a query that the client has written.
func (s *Search) parseWithoutVectors(d *Definition, index []byte, query string, options ...[]string) error {
	err := s.parse(d, index, query, options...)
	if err == nil && len(s.Request.vectorQueries()) > 0 {
		return errVectorClause
	}
	return err
}

func (r *Request) vectorQueries() []*vectorQuery {
	if r.knn == nil {
		return r.ranges
	}
	return append([]*vectorQuery{r.knn}, r.ranges...)
}

// column returns the column of a name in the aggregation's reply, or -1.
func (s *Search) column(name string) int {
	l := &s.Request.layout
	if i := l.find(name); i >= 0 {
		return l.outputs[i].column
	}
	return -1
}

func best(window int, name, direction string) []string {
	return []string{"SORTBY", "2", "@" + name, direction, "MAX", strconv.Itoa(window)}
}

func (s *Search) planText(d *Definition, index []byte, query, scorer string, window int, common []string) error {
	err := s.parseWithoutVectors(d, index, query, []string{"ADDSCORES", "SCORER", scorer}, common, best(window, scoreName, "DESC"))
	if err == nil {
		r := s.Request
		s.score, s.onlyFilters = s.column(scoreName), !r.ranked && r.scorer != docScore && r.root.kind != allNode
	}
	return err
}

// planVector parses the filter alone first, so that its text cannot change the vector clause.
func (s *Search) planVector(d *Definition, index []byte, v *vectorClause, window int, common []string) error {
	filter := "*"
	if strings.Trim(v.filter, blanks) != "" {
		filter = v.filter
	}
	if err := s.parseWithoutVectors(d, index, filter, common); err != nil {
		return err
	}
	if err := s.parse(d, index, v.query(filter, window), common, best(window, distanceName, "ASC")); err != nil {
		return err
	}
	// A quote that the filter leaves open could still extend into an escaped name.
	s.score = s.column(distanceName)
	if len(s.Request.vectorQueries()) != 1 || s.score < 0 {
		return errOpenFilter
	}
	return nil
}

func (v *vectorClause) set(attribute, setting string) {
	v.attributes = append(v.attributes, "$"+attribute+":"+setting+";")
}

func (v *vectorClause) query(filter string, window int) string {
	attributes := fmt.Sprintf("=>{$YIELD_DISTANCE_AS:%s;%s}", distanceName, strings.Join(v.attributes, ""))
	field, param := escapeName(v.field), escapeName(v.param)
	if v.k == 0 {
		return fmt.Sprintf("(%s ) @%s:[VECTOR_RANGE %s $%s]%s", filter, field, formatNumber(v.radius), param, attributes)
	}
	return fmt.Sprintf("(%s )=>[KNN %d @%s $%s]%s", filter, min(v.k, window), field, param, attributes)
}

// escapeName returns the text that queryParser.name reads as name.
func escapeName(name string) string {
	var escaped []byte
	for _, c := range []byte(name) {
		if !isWordByte(c) {
			escaped = append(escaped, '\\')
		}
		escaped = append(escaped, c)
	}
	return string(escaped)
}

func formatNumber(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }
