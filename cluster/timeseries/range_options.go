package timeseries

import (
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/series"
)

// maxListedTimes is the number of times after FILTER_BY_TS that count.
const maxListedTimes = 128

func parseBounds(from, to []byte) (first, last int64, err resp.Error) {
	first, last = 0, math.MaxInt64
	ok := true
	if string(from) != "-" {
		first, ok = parseTime(from)
	}
	if !ok {
		return 0, 0, tsdb + "wrong fromTimestamp"
	}
	if string(to) != "+" {
		last, ok = parseTime(to)
	}
	if !ok {
		return 0, 0, tsdb + "wrong toTimestamp"
	}
	return first, last, ""
}

// parseRange reads two times and the options after them.
func parseRange(q *series.Query, args [][]byte) (err resp.Error) {
	q.From, q.To, err = parseBounds(args[0], args[1])
	if err != "" {
		return err
	}
	o := options(args[2:])
	return cmp.Or(o.count(q), o.buckets(q), o.alignment(q, args[0], args[1]), o.valueFilter(q), o.timeFilter(q))
}

// count skips the word where it names an aggregator.
func (o options) count(q *series.Query) resp.Error {
	for i, word := range o {
		isAggregator := i > 0 && (command.Is(o[i-1], "AGGREGATION") || command.Is(o[i-1], "REDUCE"))
		if !command.Is(word, "COUNT") || isAggregator {
			continue
		}
		var ok bool
		q.Limit, ok = o.int(i + 1)
		switch {
		case i+1 == len(o):
			return tsdb + "COUNT argument is missing"
		case !ok:
			return tsdb + "Couldn't parse COUNT"
		case q.Limit < 1:
			return tsdb + "Invalid COUNT value"
		}
		break
	}
	return ""
}

func (o options) buckets(q *series.Query) (err resp.Error) {
	at := o.index("AGGREGATION")
	if at < 0 {
		return ""
	}
	q.Aggregators, q.Duration, err = o[at+1:].aggregation()
	empty, stamp := o.index("EMPTY"), o.index("BUCKETTIMESTAMP")
	q.Empty = empty >= 0
	switch position := o.word(stamp + 1); {
	case err != "":
		return err
	case q.Empty && empty != at+3 && empty != at+5:
		return tsdb + "EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag"
	case stamp < 0:
	case stamp != at+3 && stamp != at+4:
		return tsdb + "BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag"
	case stamp+1 == len(o):
		return errArity
	case isEither(position, "END", "+"):
		q.Offset = q.Duration
	case isEither(position, "MID", "~"):
		q.Offset = q.Duration / 2
	case !isEither(position, "START", "-"):
		return tsdb + "unknown BUCKETTIMESTAMP parameter"
	}
	return ""
}

func isEither(word []byte, name, symbol string) bool {
	return command.Is(word, name) || string(word) == symbol
}

func (o options) alignment(q *series.Query, from, to []byte) resp.Error {
	words, found := o.after("ALIGN")
	if !found {
		return ""
	}
	time, isTime := parseTime(words.word(0))
	switch start, end := isEither(words.word(0), "START", "-"), isEither(words.word(0), "END", "+"); {
	case len(words) == 0:
		return errArity
	case !start && !end && !isTime:
		return tsdb + "unknown ALIGN parameter"
	case len(q.Aggregators) == 0:
		return tsdb + "ALIGN parameter can only be used with AGGREGATION"
	case start && string(from) == "-":
		return tsdb + "start alignment can only be used with explicit start timestamp"
	case end && string(to) == "+":
		return tsdb + "end alignment can only be used with explicit end timestamp"
	case start:
		time = q.From
	case end:
		time = q.To
	}
	q.Alignment = time
	return ""
}

func (o options) valueFilter(q *series.Query) resp.Error {
	words, found := o.after("FILTER_BY_VALUE")
	if !found {
		return ""
	}
	var hasMin, hasMax bool
	q.ByValue = true
	q.MinValue, hasMin = words.float(0)
	q.MaxValue, hasMax = words.float(1)
	switch {
	case len(words) < 2:
		return tsdb + "FILTER_BY_VALUE one or more arguments are missing"
	case !hasMin:
		return tsdb + "Couldn't parse MIN"
	case !hasMax:
		return tsdb + "Couldn't parse MAX"
	}
	return ""
}

func (o options) timeFilter(q *series.Query) resp.Error {
	words, found := o.after("FILTER_BY_TS")
	if !found {
		return ""
	}
	for _, word := range words[:min(len(words), maxListedTimes)] {
		time, ok := parseTime(word)
		if !ok {
			break
		}
		q.Times = append(q.Times, time)
	}
	if len(q.Times) == 0 {
		return tsdb + "FILTER_BY_TS one or more arguments are missing"
	}
	slices.Sort(q.Times)
	return ""
}
