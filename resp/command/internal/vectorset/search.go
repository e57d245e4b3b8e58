package vectorset

import (
	"bytes"
	"math"
	"sort"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/vectorset/filter"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	defaultCount        = 10
	defaultSearchEffort = 100
	// filterEffortPerMatch times COUNT is the default of FILTER-EF.
	filterEffortPerMatch = 100
	// maxSearchJobs bounds the clones that the searches of one event loop hold.
	maxSearchJobs = 64
	// replyStepBytes is how much of the reply one step writes.
	replyStepBytes = 16 << 10
)

// similarityQuery holds the arguments of VSIM.
type similarityQuery struct {
	value.VectorQuery
	epsilon                    float64
	withScores, withAttributes bool
	noThread                   bool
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
		case command.Is(option, "NOTHREAD"):
			q.noThread = true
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
		q.Count, ok = intIn(arg, 1, math.MaxInt)
		if !ok {
			return "ERR invalid COUNT"
		}
	case command.Is(option, "EF"):
		q.Effort, ok = intIn(arg, 1, maxEffort)
		if !ok {
			return errEffort
		}
	case command.Is(option, "FILTER-EF"):
		q.FilterEffort, ok = intIn(arg, 1, math.MaxInt)
		if !ok {
			return "ERR invalid FILTER-EF"
		}
	case command.Is(option, "EPSILON"):
		q.epsilon, ok = value.ParseScore(arg)
		if !ok || q.epsilon <= 0 {
			return "ERR invalid EPSILON"
		}
	case command.Is(option, "FILTER"):
		f, err := filter.Compile(bytes.Clone(arg)) // the search may outlive the request's buffer
		if err != nil {
			return resp.Errorf("ERR %v", err)
		}
		q.Filter, q.FilterBytes = f.Match, len(arg)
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
	q.Count = min(q.Count, s.Len())
	if q.FilterEffort == 0 {
		q.FilterEffort = filterEffortPerMatch * q.Count
	}
	// Redis also drops a threaded search when its client closes the connection.
	c.RunJob(&searchJob{similarityQuery: q, VectorCursor: s.Start(q.VectorQuery)}, command.JobOptions{Limit: maxSearchJobs, CancelOnEOF: !q.noThread})
}

// searchJob is the command.Job of VSIM.
type searchJob struct {
	similarityQuery
	value.VectorCursor
	written int // matches
}

func (j *searchJob) Detach(*store.Txn) bool { return j.VectorCursor.Detach() }

func (j *searchJob) Step(_ *store.Txn, body *resp.Writer) int {
	if !j.VectorCursor.Step() {
		return command.JobUnlocked
	}
	matches, err := j.Matches()
	if err != nil {
		return command.JobDone
	}
	near := sort.Search(len(matches), func(i int) bool { return float64(matches[i].Distance())/2 > j.epsilon })
	for end := body.Len() + replyStepBytes; j.written < near; j.written++ {
		if body.Len() >= end || body.Full() {
			return command.JobUnlocked
		}
		j.writeMatch(body, matches[j.written])
	}
	return command.JobDone
}

func (j *searchJob) writeMatch(out *resp.Writer, m value.VectorMatch) {
	out.Bulk(j.Set().Name(m.ID()))
	if j.withScores && j.withAttributes && out.Proto >= resp.RESP3 {
		out.Array(2)
	}
	if j.withScores {
		out.Double(similarity(m.Distance()))
	}
	if j.withAttributes {
		replyAttributes(out, j.Set().Attributes(m.ID()))
	}
}

func (j *searchJob) Reply(c *command.Ctx) {
	switch _, err := j.Matches(); {
	case err != nil:
		c.Fail(resp.Error(err.Error()))
	case j.withScores && j.withAttributes && c.Out.Proto < resp.RESP3:
		c.Out.Array(3 * j.written)
	case j.withScores || j.withAttributes:
		c.Out.Map(j.written)
	default:
		c.Out.Array(j.written)
	}
}
