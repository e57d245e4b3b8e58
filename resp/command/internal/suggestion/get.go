package suggestion

import (
	"math"
	"unicode/utf8"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	maxGetWords    = 10
	maxPrefixChars = 100
	defaultMax     = 5
	// trimRatio is how many times the best score may exceed that of a result under TRIM.
	trimRatio = 10

	// maxSearchJobs bounds the clones that the searches of one event loop hold.
	maxSearchJobs = 64
	// One step writes this much of the reply, or this many results.
	replyStepBytes   = 16 << 10
	replyStepResults = 256
)

// query holds the arguments of FT.SUGGET.
type query struct {
	value.SuggestionQuery
	format
}

// format has the options that shape the reply.
type format struct{ withScores, withPayloads, trim bool }

func (q *query) parseOptions(args [][]byte) (err resp.Error) {
	for ; len(args) > 0 && err == ""; args = args[1:] {
		switch option := args[0]; {
		case command.Is(option, "FUZZY"):
			q.Fuzzy = true
		case command.Is(option, "WITHSCORES"):
			q.withScores = true
		case command.Is(option, "WITHPAYLOADS"):
			q.withPayloads = true
		case command.Is(option, "TRIM"):
			q.trim = true
		case command.Is(option, "OPTIMIZE"): // RediSearch ignores it too
		case !command.Is(option, "MAX"):
			err = resp.Errorf("Unrecognized argument: %.128s", option)
		case len(args) == 1:
			err = "MAX: " + missingArgument
		default:
			q.Max, err = parseMax(args[1])
			args = args[1:]
		}
	}
	return err
}

// parseMax truncates a fraction.
func parseMax(arg []byte) (int, resp.Error) {
	switch n, ok := value.ParseScore(arg); {
	case !ok:
		return 0, "MAX: Could not convert argument to expected type"
	case n < 1 || n > math.MaxUint32:
		return 0, "MAX: Value is outside acceptable bounds"
	default:
		return int(min(n, math.MaxInt32)), ""
	}
}

func get(c *command.Ctx) {
	q := query{SuggestionQuery: value.SuggestionQuery{Prefix: c.Argv[2], Max: defaultMax}}
	var err resp.Error
	switch {
	case len(c.Argv) > maxGetWords:
		err = resp.ErrWrongArgs(c.Cmd.Name)
	case len(q.Prefix) > value.SuggestionMaxPrefixBytes:
		err = "Invalid query length"
	default:
		err = q.parseOptions(c.Argv[3:])
	}
	if err != "" {
		c.Fail(err)
		return
	}
	switch d, ok := open(c); {
	case !ok:
	case !d.found:
		c.Out.Array(0)
	case utf8.RuneCount(q.Prefix) > maxPrefixChars:
		c.Fail("Invalid query")
	default:
		job := &searchJob{SuggestionSearch: d.Search(q.SuggestionQuery), format: q.format}
		c.RunJob(job, command.JobOptions{Limit: maxSearchJobs})
	}
}

// searchJob is the command.Job of FT.SUGGET.
type searchJob struct {
	*value.SuggestionSearch
	format
	written int     // results
	cutoff  float64 // the lowest score under TRIM, if it is positive
}

func (j *searchJob) Detach(*store.Txn) bool { return j.SuggestionSearch.Detach() }

func (j *searchJob) Step(_ *store.Txn, body *resp.Writer) int {
	if !j.SuggestionSearch.Step() {
		return command.JobUnlocked
	}
	for endBytes, endResults := body.Len()+replyStepBytes, j.written+replyStepResults; j.written < j.Len(); j.written++ {
		if body.Len() >= endBytes || j.written == endResults || body.Full() {
			return command.JobUnlocked
		}
		entry, score := j.Match(j.written)
		if j.trim && j.written == 0 {
			j.cutoff = float64(score) / trimRatio
		}
		if j.cutoff > 0 && float64(score) < j.cutoff {
			break
		}
		j.writeResult(body, entry, score)
	}
	return command.JobDone
}

func (f format) writeResult(out *resp.Writer, entry value.Suggestion, score float32) {
	out.Bulk(entry.Text)
	if f.withScores {
		out.Double(float64(score))
	}
	switch {
	case !f.withPayloads:
	case len(entry.Payload) == 0:
		out.Null()
	default:
		out.Bulk(entry.Payload)
	}
}

func (j *searchJob) Reply(c *command.Ctx) {
	columns := 1
	if j.withScores {
		columns++
	}
	if j.withPayloads {
		columns++
	}
	c.Out.Array(columns * j.written)
}
