package timeseries

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/series"
)

// Query is a command that selects series by label. It is immutable.
type Query struct {
	kind   queryKind
	filter series.Filter
	latest bool
	rows   series.Query
	// excludeEmpty omits the series without rows. The entry node applies it, so that it needs nothing of the shards.
	excludeEmpty bool

	allLabels bool
	shown     []string // the names after SELECTED_LABELS

	groupBy string
	reducer series.Aggregator // NoAggregator without GROUPBY
}

type queryKind uint8

const (
	listKeys queryKind = iota
	lastSamples
	ranges
)

const maxShownLabels = 50

// ParseQuery reads a call of one of QueryCommands.
func ParseQuery(argv [][]byte) (*Query, resp.Error) {
	q, args := new(Query), options(argv[1:])
	var err resp.Error
	switch name := argv[0]; {
	case command.Is(name, "TS.QUERYINDEX"):
		err = q.parseFilter(args)
	case command.Is(name, "TS.MGET"):
		q.kind = lastSamples
		err = errArity
		if filter, found := args.after("FILTER"); found {
			err = cmp.Or(q.parseShown(args), q.parseFilter(filter))
		}
	case len(args) < 2:
		err = errArity
	default:
		q.kind, q.rows.Reverse = ranges, command.Is(name, "TS.MREVRANGE")
		err = cmp.Or(parseRange(&q.rows, args), q.parseSelection(args))
	}
	q.latest = q.kind != listKeys && args.has("LATEST")
	if err == errArity {
		err = resp.ErrWrongArgs(strings.ToLower(string(argv[0])))
	}
	return q, err
}

// ReadsValues reports whether the user must be allowed to read each selected key.
func (q *Query) ReadsValues() bool { return q.kind != listKeys }

// parseSelection reads the options that TS.MRANGE adds to those of TS.RANGE.
func (q *Query) parseSelection(args options) resp.Error {
	filter, group := args.index("FILTER"), args.index("GROUPBY")
	end := len(args)
	if group >= 0 {
		end = group
	}
	if filter < 0 {
		return tsdb + "missing FILTER argument"
	}
	q.excludeEmpty = args[:filter].has("EXCLUDEEMPTY")
	switch err := q.parseShown(args); {
	case err != "":
		return err
	case end < filter:
		return tsdb + "GROUPBY should always come after filter"
	case end == filter+1:
		return tsdb + "missing labels for filter argument"
	}
	if err := q.parseFilter(args[filter+1 : end]); err != "" || group < 0 {
		return err
	}
	words := args[group+1:]
	if len(words) != 3 || !command.Is(words[1], "REDUCE") {
		return errArity
	}
	q.groupBy, q.reducer = string(words[0]), series.ParseAggregator(words[2])
	switch {
	case slices.Contains([]series.Aggregator{series.NoAggregator, series.First, series.Last, series.TimeWeighted}, q.reducer):
		return tsdb + "Invalid reducer type"
	case q.excludeEmpty:
		return tsdb + "EXCLUDEEMPTY is not allowed with GROUPBY"
	case len(q.rows.Aggregators) > 1:
		return tsdb + "GROUPBY is not allowed when multiple aggregators are specified"
	}
	return ""
}

// endsShown are the keywords that end the names after SELECTED_LABELS.
var endsShown = []string{"AGGREGATION", "ALIGN", "COUNT", "EXCLUDEEMPTY", "FILTER", "FILTER_BY_TS", "FILTER_BY_VALUE", "GROUPBY", "REDUCE"}

func (q *Query) parseShown(args options) resp.Error {
	q.allLabels = args.has("WITHLABELS")
	names, found := args.after("SELECTED_LABELS")
	if !found {
		return ""
	}
	for _, name := range names {
		if slices.ContainsFunc(endsShown, func(keyword string) bool { return command.Is(name, keyword) }) {
			break
		}
		q.shown = append(q.shown, string(name))
	}
	switch {
	case q.allLabels:
		return tsdb + "cannot accept WITHLABELS and SELECT_LABELS together"
	case len(q.shown) > maxShownLabels:
		return tsdb + "reached max size for SELECT_LABELS"
	case len(q.shown) == 0:
		return tsdb + "SELECT_LABELS should have at least 1 parameter"
	}
	return ""
}

func (q *Query) parseFilter(words options) resp.Error {
	for _, word := range words {
		m, ok := parseMatcher(word)
		if !ok {
			return tsdb + "failed parsing labels"
		}
		q.filter = append(q.filter, m)
	}
	if !slices.ContainsFunc(q.filter, series.Matcher.Selective) {
		return tsdb + "please provide at least one matcher"
	}
	return ""
}

// parseMatcher reads name=value or name=(value,...), and the same with "!=". Without a value, "=" selects the series that lack the label.
func parseMatcher(word []byte) (m series.Matcher, ok bool) {
	name, text, found := bytes.Cut(word, []byte("="))
	name, m.Negated = bytes.CutSuffix(name, []byte("!"))
	m.Name = string(name)
	list, isList := bytes.CutPrefix(text, []byte("("))
	switch {
	case !found || len(name) == 0:
		return m, false
	case len(text) == 0:
		m.Negated = !m.Negated
	case !isList:
		m.Values = []string{string(text)}
	case string(list) == ")":
		m.Values = []string{""} // no label has this value
	default:
		list, ok = bytes.CutSuffix(list, []byte(")"))
		m.Values = strings.Split(string(list), ",")
		slices.Sort(m.Values)
		m.Values = slices.Compact(m.Values)
		return m, ok && m.Values[0] != ""
	}
	return m, true
}
