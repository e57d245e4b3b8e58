package ft

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp/command/expr"
	"github.com/sextantdb/sextant/store/value"
)

// functions are those of APPLY and FILTER. Times are Unix seconds in UTC.
var functions = map[string]expr.Function{
	"abs": onNumber(math.Abs), "ceil": onNumber(math.Ceil), "floor": onNumber(math.Floor), "sqrt": onNumber(math.Sqrt),
	"exp": onNumber(math.Exp), "log": onNumber(math.Log), "log2": onNumber(math.Log2),

	"exists": total(1, func(a []expr.Value) expr.Value { return boolean(!a[0].IsNull()) }),
	"to_str": total(1, func(a []expr.Value) expr.Value { return expr.Text(textOf(&a[0])) }),
	"case": total(3, func(a []expr.Value) expr.Value {
		if a[0].IsTrue() {
			return a[1]
		}
		return a[2]
	}),
	"to_number": {MinArgs: 1, MaxArgs: 1, Call: toNumber},

	"lower":      onText(1, func(s []byte, _ []expr.Value) expr.Value { return expr.Text(appendFolded(nil, s)) }),
	"upper":      onText(1, func(s []byte, _ []expr.Value) expr.Value { return expr.Text(bytes.ToUpper(s)) }),
	"strlen":     onText(1, func(s []byte, _ []expr.Value) expr.Value { return expr.Number(float64(len(s))) }),
	"startswith": onText(2, func(s []byte, a []expr.Value) expr.Value { return boolean(bytes.HasPrefix(s, textOf(&a[1]))) }),
	"contains":   onText(2, func(s []byte, a []expr.Value) expr.Value { return expr.Number(float64(bytes.Count(s, textOf(&a[1])))) }),
	"substr":     onText(3, substring),
	"format":     {MinArgs: 1, MaxArgs: MaxColumns, Call: format},
	"split":      {MinArgs: 1, MaxArgs: 3, Call: split},

	"minute":      onTime(func(t time.Time) int { return int(t.Truncate(time.Minute).Unix()) }),
	"hour":        onTime(func(t time.Time) int { return int(t.Truncate(time.Hour).Unix()) }),
	"day":         onTime(func(t time.Time) int { return int(t.Truncate(24 * time.Hour).Unix()) }),
	"month":       onTime(func(t time.Time) int { return int(time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC).Unix()) }),
	"dayofweek":   onTime(func(t time.Time) int { return int(t.Weekday()) }),
	"dayofmonth":  onTime(time.Time.Day),
	"dayofyear":   onTime(func(t time.Time) int { return t.YearDay() - 1 }),
	"monthofyear": onTime(func(t time.Time) int { return int(t.Month()) - 1 }),
	"year":        onTime(time.Time.Year),
	"timefmt":     {MinArgs: 1, MaxArgs: 2, Call: formatTime},
	"parsetime":   {MinArgs: 2, MaxArgs: 2, Call: parseTime},

	"geodistance": {MinArgs: 2, MaxArgs: 4, Call: geoDistance},
}

var errStringSize = errLimit("the size of a computed value", MaxStringBytes)

// total makes a function that cannot fail.
func total(args int, f func([]expr.Value) expr.Value) expr.Function {
	return expr.Function{MinArgs: args, MaxArgs: args, Call: func(a []expr.Value) (expr.Value, error) { return f(a), nil }}
}

func onNumber(f func(float64) float64) expr.Function {
	return total(1, func(a []expr.Value) expr.Value { return expr.Number(f(floatOf(&a[0]))) })
}

func onText(args int, f func([]byte, []expr.Value) expr.Value) expr.Function {
	return total(args, func(a []expr.Value) expr.Value {
		if !a[0].IsText() {
			return expr.Value{}
		}
		return f(a[0].Bytes(), a)
	})
}

func timeOf(v *expr.Value) (time.Time, bool) {
	f := floatOf(v)
	return time.Unix(int64(f), 0).UTC(), math.Abs(f) < 1<<53
}

func onTime(f func(time.Time) int) expr.Function {
	return total(1, func(a []expr.Value) expr.Value {
		if t, ok := timeOf(&a[0]); ok && t.Unix() >= 0 {
			return expr.Number(float64(f(t)))
		}
		return expr.Value{}
	})
}

func optionalText(a []expr.Value, i int, standard string) string {
	if i < len(a) {
		return string(textOf(&a[i]))
	}
	return standard
}

func toNumber(a []expr.Value) (expr.Value, error) {
	if f, ok := a[0].Float(); ok {
		return expr.Number(f), nil
	} else if a[0].IsNull() {
		return a[0], nil
	}
	return expr.Value{}, fmt.Errorf("to_number: cannot convert string '%.64s'", a[0].Bytes())
}

// substring counts a negative offset or length from the end.
func substring(s []byte, a []expr.Value) expr.Value {
	position := func(v *expr.Value) int {
		f := math.Trunc(floatOf(v))
		if f < 0 {
			f += float64(len(s))
		}
		if !(f > 0) {
			return 0
		}
		return int(min(f, float64(len(s))))
	}
	s = s[position(&a[1]):]
	return expr.Text(bytes.Clone(s[:position(&a[2])]))
}

// expand replaces each directive of a pattern, which is a percent sign and one byte.
func expand(pattern string, directive func(byte) (string, bool)) (expr.Value, error) {
	var out []byte
	for pattern != "" {
		literal, rest, found := strings.Cut(pattern, "%")
		out, pattern = append(out, literal...), rest
		if found {
			s, ok := "%", rest != ""
			if ok && rest[0] != '%' {
				s, ok = directive(rest[0])
			}
			if !ok {
				return expr.Value{}, fmt.Errorf("Unknown format specifier or missing argument for %%%.1s", rest)
			}
			out, pattern = append(out, s...), rest[1:]
		}
		if len(out) > MaxStringBytes {
			return expr.Value{}, errStringSize
		}
	}
	return expr.Text(out), nil
}

func format(a []expr.Value) (expr.Value, error) {
	return expand(string(a[0].Bytes()), func(c byte) (string, bool) {
		a = a[1:]
		if c != 's' || len(a) == 0 {
			return "", false
		} else if a[0].IsNull() {
			return "(null)", true
		}
		return string(textOf(&a[0])), true
	})
}

func split(a []expr.Value) (expr.Value, error) {
	separators, strip := optionalText(a, 1, ","), optionalText(a, 2, " ")
	if len(separators)+len(strip) > MaxPatternBytes {
		return expr.Value{}, errLimit("the number of separators", MaxPatternBytes)
	}
	var items []expr.Value
	for item := range bytes.FieldsFuncSeq(textOf(&a[0]), func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		item = bytes.Trim(item, strip)
		if len(item) > 0 {
			items = append(items, expr.Text(item))
			if len(items)*valueBytes > MaxStringBytes {
				return expr.Value{}, errStringSize
			}
		}
	}
	return expr.List(items), nil
}

// timeLayouts translates the directives of strftime.
var timeLayouts = map[byte]string{
	'Y': "2006", 'y': "06", 'm': "01", 'd': "02", 'e': "_2", 'j': "002", 'H': "15", 'I': "03", 'M': "04", 'S': "05", 'p': "PM",
	'a': "Mon", 'A': "Monday", 'b': "Jan", 'B': "January", 'z': "-0700", 'Z': "MST",
	'F': time.DateOnly, 'T': time.TimeOnly, 'D': "01/02/06", 'R': "15:04", 'c': time.ANSIC,
	'h': "Jan", 'r': "03:04:05 PM", 'x': "01/02/06", 'X': time.TimeOnly,
}

// unpaddedLayouts let parsetime read numbers without leading zeros.
var unpaddedLayouts = map[byte]string{'m': "1", 'd': "2", 'I': "3", 'M': "4", 'F': "2006-1-2", 'D': "1/2/06"}

func formatTime(a []expr.Value) (expr.Value, error) {
	t, ok := timeOf(&a[0])
	if !ok {
		return expr.Value{}, nil
	}
	return expand(optionalText(a, 1, "%FT%TZ"), func(c byte) (string, bool) {
		switch year, week := t.ISOWeek(); c {
		case 's':
			return fmt.Sprint(t.Unix()), true
		case 'G':
			return fmt.Sprint(year), true
		case 'V':
			return fmt.Sprintf("%02d", week), true
		}
		return t.Format(timeLayouts[c]), timeLayouts[c] != ""
	})
}

func parseTime(a []expr.Value) (expr.Value, error) {
	for _, layouts := range []map[byte]string{timeLayouts, unpaddedLayouts} {
		pattern, err := expand(string(a[1].Bytes()), func(c byte) (string, bool) { return cmp.Or(layouts[c], timeLayouts[c]), timeLayouts[c] != "" })
		if t, mismatch := time.ParseInLocation(string(pattern.Bytes()), string(a[0].Bytes()), time.UTC); mismatch == nil || err != nil {
			return expr.Number(float64(t.Unix())), err
		}
	}
	return expr.Value{}, nil
}

// geoDistance takes two locations, each as a string or as two numbers, and returns meters.
func geoDistance(a []expr.Value) (expr.Value, error) {
	var points []value.GeoPoint
	for ; len(a) > 0; a = a[1:] {
		p, ok := parsePoint(a[0].Bytes())
		if !ok && len(a) > 1 {
			p, a = value.GeoPoint{Lon: floatOf(&a[0]), Lat: floatOf(&a[1])}, a[1:]
			ok = p.Valid()
		}
		if ok {
			points = append(points, p)
		}
	}
	if len(points) != 2 {
		return expr.Number(math.NaN()), nil
	}
	return expr.Number(math.Round(100*value.GeoDistance(points[0], points[1])) / 100), nil
}
