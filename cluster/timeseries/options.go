package timeseries

import (
	"bytes"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/value"
)

// options are the arguments after the positional ones. As in Redis, the first occurrence of a keyword counts, even among labels, and
// unknown words are ignored. Some clients send IGNORE after LABELS.
type options [][]byte

func (o options) index(keyword string) int {
	return slices.IndexFunc(o, func(word []byte) bool { return command.Is(word, keyword) })
}

func (o options) has(keyword string) bool { return o.index(keyword) >= 0 }

// after returns the words that follow a keyword.
func (o options) after(keyword string) (options, bool) {
	i := o.index(keyword)
	return o[i+1:], i >= 0
}

// word returns nil beyond the end.
func (o options) word(i int) []byte {
	if i < len(o) {
		return o[i]
	}
	return nil
}

func (o options) int(i int) (int64, bool) { return value.ParseInt(o.word(i)) }

// float accepts infinities, but not NaN.
func (o options) float(i int) (float64, bool) {
	f, err := strconv.ParseFloat(string(o.word(i)), 64)
	return f, err == nil && !math.IsNaN(f) && !bytes.ContainsRune(o.word(i), '_')
}

func parseTime(word []byte) (int64, bool) {
	n, ok := value.ParseInt(word)
	return n, ok && n >= 0
}

// parseValue accepts decimal numbers and NaN, but not infinities.
func parseValue(word []byte) (float64, bool) {
	if f, ok := parseShortDecimal(word); ok {
		return f, true
	}
	if command.Is(bytes.TrimLeft(word, "+-"), "NAN") {
		return math.NaN(), true
	}
	f, err := strconv.ParseFloat(string(word), 64)
	return f, err == nil && !math.IsInf(f, 0) && !bytes.ContainsAny(word, "xX_")
}

// parseShortDecimal reads digits with an optional minus sign and point. It takes only as many as a float64 holds exactly, so that the
// one division rounds correctly.
func parseShortDecimal(word []byte) (float64, bool) {
	const maxBytes = 15
	if len(word) > maxBytes {
		return 0, false
	}
	var mantissa, divisor int64
	sign, digits := 1.0, 0
	for i, b := range word {
		switch {
		case b >= '0' && b <= '9':
			mantissa, divisor, digits = 10*mantissa+int64(b-'0'), 10*divisor, digits+1
		case b == '.' && divisor == 0:
			divisor = 1
		case b == '-' && i == 0:
			sign = -1
		default:
			return 0, false
		}
	}
	return sign * float64(mantissa) / float64(max(divisor, 1)), digits > 0
}

// policy returns the policy after a keyword, or fallback.
func (o options) policy(keyword string, fallback series.Policy) (series.Policy, resp.Error) {
	words, found := o.after(keyword)
	switch p := series.ParsePolicy(words.word(0)); {
	case !found:
		return fallback, ""
	case len(words) == 0:
		return p, tsdb + "Couldn't parse DUPLICATE_POLICY"
	case p == series.NoPolicy:
		return p, tsdb + "Unknown DUPLICATE_POLICY"
	default:
		return p, ""
	}
}

// labels returns the pairs after LABELS.
func (o options) labels() (_ series.Labels, err resp.Error) {
	var labels []byte
	for words, found := o.after("LABELS"); found && len(words) >= 2; words = words[2:] {
		if len(words[0]) == 0 || len(words[1]) == 0 || bytes.ContainsAny(words[1], "(),") {
			return "", tsdb + "Couldn't parse LABELS"
		}
		labels = series.AppendLabel(labels, words[0], words[1])
	}
	return series.Labels(labels), ""
}

// settings returns s with the changes that the options ask for.
func (o options) settings(s series.Settings) (_ series.Settings, err resp.Error) {
	var ok bool
	if words, found := o.after("RETENTION"); found {
		s.Retention, ok = words.int(0)
		if !ok {
			return s, tsdb + "Couldn't parse RETENTION"
		} else if s.Retention < 0 {
			return s, "TSDB: Couldn't parse RETENTION"
		}
	}
	if words, found := o.after("CHUNK_SIZE"); found {
		s.ChunkBytes, ok = words.int(0)
		if !ok {
			return s, tsdb + "Couldn't parse CHUNK_SIZE"
		} else if !series.ValidChunkBytes(s.ChunkBytes) {
			return s, resp.Errorf("%sCHUNK_SIZE value must be a multiple of 8 in the range [%d .. %d]", tsdb, series.MinChunkBytes, series.MaxChunkBytes)
		}
	}
	s.Uncompressed, err = o.uncompressed(s.Uncompressed)
	if err != "" {
		return s, err
	}
	s.Policy, err = o.policy("DUPLICATE_POLICY", s.Policy)
	if words, found := o.after("IGNORE"); found && err == "" {
		var isNumber bool
		s.IgnoreTime, ok = words.int(0)
		s.IgnoreValue, isNumber = words.float(1)
		if !ok || !isNumber {
			return s, tsdb + "Couldn't parse IGNORE"
		} else if s.IgnoreTime < 0 || s.IgnoreValue < 0 {
			return s, tsdb + "IGNORE arguments cannot be negative"
		}
	}
	return s, err
}

// uncompressed also accepts the name of an encoding without ENCODING.
func (o options) uncompressed(fallback bool) (bool, resp.Error) {
	words, found := o.after("ENCODING")
	switch {
	case !found:
		return (fallback || o.has("UNCOMPRESSED")) && !o.has("COMPRESSED"), ""
	case len(words) == 0:
		return false, errArity
	case command.Is(words[0], "UNCOMPRESSED"):
		return true, ""
	case command.Is(words[0], "COMPRESSED"):
		return false, ""
	}
	return false, tsdb + "unknown ENCODING parameter"
}

// aggregation reads the two words after AGGREGATION.
func (o options) aggregation() (all []series.Aggregator, duration int64, err resp.Error) {
	const maxAggregators = 16
	duration, ok := o.int(1)
	if !ok {
		return nil, 0, tsdb + "Couldn't parse AGGREGATION"
	}
	for name := range bytes.SplitSeq(o[0], []byte(",")) {
		switch a := series.ParseAggregator(name); {
		case len(name) == 0 && len(o[0]) > 0:
			return nil, 0, tsdb + "Empty aggregation type in list"
		case len(all) == maxAggregators:
			return nil, 0, tsdb + "Too many aggregation types"
		case a == series.NoAggregator:
			return nil, 0, errAggregator
		default:
			all = append(all, a)
		}
	}
	if duration <= 0 {
		return nil, 0, tsdb + "bucketDuration must be greater than zero"
	}
	return all, duration, ""
}

// fail replies with an error, if there is one, and reports that.
func fail(c *command.Ctx, err resp.Error) bool {
	if err == errArity {
		err = resp.ErrWrongArgs(c.Cmd.LowerName())
	}
	if err != "" {
		c.Fail(err)
	}
	return err != ""
}
