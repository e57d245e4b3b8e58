package vectorset

import (
	"math"
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/vectorset/filter"
	"github.com/sextantdb/sextant/store/value"
)

const (
	defaultCount        = 10
	defaultSearchEffort = 100
	// filterEffortPerMatch times COUNT is the default of FILTER-EF.
	filterEffortPerMatch = 100
)

// similarityQuery holds the arguments of VSIM.
type similarityQuery struct {
	value.VectorQuery
	epsilon                    float64
	withScores, withAttributes bool
}

func (q *similarityQuery) parseTarget(s value.Vectors, args [][]byte) (rest [][]byte, err resp.Error) {
	if command.Is(args[0], "ELE") {
		id, found := s.Find(args[1])
		if !found {
			return nil, "ERR element not found in set"
		}
		q.Vector = s.Vector(id)
		return args[2:], ""
	}
	q.Vector, rest = parseVector(args)
	switch dim := len(q.Vector); {
	case dim == 0 || !finite(q.Vector):
		err = errVector
	case dim == s.Dim: // as in Redis, this counts as projected even if the input has as many dimensions
	case dim == s.InputDim:
		q.Vector = s.Project(q.Vector)
	case s.InputDim > 0:
		err = errInputDimension(dim, s)
	default:
		err = errDimension(dim, s)
	}
	return rest, err
}

func (q *similarityQuery) parseOptions(args [][]byte) resp.Error {
	for ; len(args) > 0; args = args[1:] {
		switch option := args[0]; {
		case command.Is(option, "WITHSCORES"):
			q.withScores = true
		case command.Is(option, "WITHATTRIBS"):
			q.withAttributes = true
		case command.Is(option, "TRUTH"):
			q.Exact = true
		case command.Is(option, "NOTHREAD"): // always the case
		case len(args) == 1:
			return errSyntax
		default:
			if err := q.parseOption(option, args[1]); err != "" {
				return err
			}
			args = args[1:]
		}
	}
	return ""
}

const errSyntax resp.Error = "ERR syntax error in VSIM command"

func (q *similarityQuery) parseOption(option, arg []byte) resp.Error {
	var ok bool
	switch {
	case command.Is(option, "COUNT"):
		if q.Count, ok = intIn(arg, 1, math.MaxInt); !ok {
			return "ERR invalid COUNT"
		}
	case command.Is(option, "EF"):
		if q.Effort, ok = intIn(arg, 1, maxEffort); !ok {
			return errEffort
		}
	case command.Is(option, "FILTER-EF"):
		if q.FilterEffort, ok = intIn(arg, 1, math.MaxInt); !ok {
			return "ERR invalid FILTER-EF"
		}
	case command.Is(option, "EPSILON"):
		if q.epsilon, ok = value.ParseScore(arg); !ok || q.epsilon <= 0 {
			return "ERR invalid EPSILON"
		}
	case command.Is(option, "FILTER"):
		f, err := filter.Compile(arg)
		if err != nil {
			return resp.Errorf("ERR %v", err)
		}
		q.Filter = f.Match
	default:
		return errSyntax
	}
	return ""
}

func vsim(c *command.Ctx) {
	s, ok := open(c)
	if !ok {
		return
	}
	if !s.found {
		c.Out.Array(0)
		return
	}
	q := similarityQuery{VectorQuery: value.VectorQuery{Count: defaultCount, Effort: defaultSearchEffort}, epsilon: 1}
	options, err := q.parseTarget(s.Vectors, c.Argv[2:])
	if err == "" {
		err = q.parseOptions(options)
	}
	if err != "" {
		c.Fail(err)
		return
	}
	if q.Count = min(q.Count, s.Len()); q.FilterEffort == 0 {
		q.FilterEffort = filterEffortPerMatch * q.Count
	}
	matches, filterErr := s.Search(q.VectorQuery)
	if filterErr != nil {
		c.Fail(resp.Error(filterErr.Error()))
		return
	}
	near := sort.Search(len(matches), func(i int) bool { return float64(matches[i].Distance())/2 > q.epsilon })
	q.reply(c.Out, s.Vectors, matches[:near])
}

func (q *similarityQuery) reply(out *resp.Writer, s value.Vectors, matches []value.VectorMatch) {
	both, resp3 := q.withScores && q.withAttributes, out.Proto >= resp.RESP3
	switch {
	case both && !resp3:
		out.Array(3 * len(matches))
	case q.withScores || q.withAttributes:
		out.Map(len(matches))
	default:
		out.Array(len(matches))
	}
	for _, m := range matches {
		if out.Bulk(s.Name(m.ID())); both && resp3 {
			out.Array(2)
		}
		if q.withScores {
			out.Double(similarity(m.Distance()))
		}
		if q.withAttributes {
			replyAttributes(out, s.Attributes(m.ID()))
		}
	}
}
