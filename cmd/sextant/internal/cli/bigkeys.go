package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// KeySurvey configures BigKeys.
type KeySurvey struct {
	Pattern string
	Count   int  // of SCAN
	Memory  bool // measure memory instead of elements
	Samples int  // of MEMORY USAGE; negative for the server's default
}

// lengthCommands says how to count the elements of each type. Other types are measured by their memory.
var lengthCommands = map[string]struct{ name, unit string }{
	"string": {"STRLEN", "bytes"}, "list": {"LLEN", "items"}, "set": {"SCARD", "members"},
	"hash": {"HLEN", "fields"}, "zset": {"ZCARD", "members"}, "stream": {"XLEN", "entries"},
}

// measure returns the request for the size of a key, and the unit of its reply.
func (o KeySurvey) measure(kind, key string) (argv []string, unit string) {
	if c, ok := lengthCommands[kind]; ok && !o.Memory {
		return []string{c.name, key}, c.unit
	}
	argv = []string{"MEMORY", "USAGE", key}
	if o.Samples >= 0 {
		argv = append(argv, "SAMPLES", strconv.Itoa(o.Samples))
	}
	return argv, "bytes"
}

type typeTotals struct {
	keys, size, largest int64
	largestKey          []byte // quoted
}

// survey is the state of one BigKeys.
type survey struct {
	KeySurvey
	session                  *Session
	types                    map[string]typeTotals
	expected, keys, keyBytes int64
}

// BigKeys scans the database and reports the largest key and the average size of each type. If ctx ends, it reports the keys so far.
func (s *Session) BigKeys(ctx context.Context, o KeySurvey) error {
	const pagesPerPause = 100
	total, err := s.query(ctx, "DBSIZE")
	if err != nil {
		return err
	}
	// These allow reads on a cluster's replica, and keep the scan out of the eviction statistics. A server may refuse either.
	if _, err := s.conn.Pipeline([][]string{{"READONLY"}, {"CLIENT", "NO-TOUCH", "ON"}}); err != nil {
		return ioError(err)
	}
	conn := s.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	v := survey{KeySurvey: o, session: s, types: map[string]typeTotals{}, expected: total.Int}
	for kind := range lengthCommands {
		v.types[kind] = typeTotals{}
	}
	fmt.Fprint(s.out, "\n# Scanning all keys. To reduce the load, -i 0.1 pauses for 0.1 s after every 100 pages.\n\n")
	if err = s.scanPages(ctx, o.Pattern, o.Count, pagesPerPause, v.addPage); err != nil && ctx.Err() == nil {
		return err
	}
	return s.write(v.summary(err == nil))
}

func (v *survey) addPage(keys []resp.Value) error {
	requests := make([][]string, len(keys))
	for i, key := range keys {
		requests[i] = []string{"TYPE", key.Text()}
	}
	kinds, err := v.session.conn.Pipeline(requests)
	if err != nil {
		return ioError(err)
	}
	for i, key := range keys {
		requests[i], _ = v.measure(kinds[i].Text(), key.Text())
	}
	sizes, err := v.session.conn.Pipeline(requests)
	if err != nil {
		return ioError(err)
	}
	for i, key := range keys {
		switch err := cmp.Or(kinds[i].Err(), sizes[i].Err()); {
		case kinds[i].Text() == "none" || sizes[i].Kind == resp.KindNull: // deleted since the SCAN
		case err == nil:
			v.add(kinds[i].Text(), key.Str, sizes[i].Int)
		default:
			err := fmt.Errorf("cannot measure %s: %w", resp.AppendQuoted(nil, key.Str), err)
			if !keyChanged(kinds[i]) && !keyChanged(sizes[i]) {
				return err
			}
			fmt.Fprintln(v.session.errOut, "Warning:", err)
		}
	}
	return nil
}

// keyChanged reports whether a reply says that a key has been replaced or has moved to another node.
func keyChanged(reply resp.Value) bool {
	code, _, _ := strings.Cut(reply.Text(), " ")
	return code == "WRONGTYPE" || code == "MOVED" || code == "ASK"
}

func (v *survey) add(kind string, key []byte, size int64) {
	t := v.types[kind]
	if size > t.largest {
		t.largest, t.largestKey = size, resp.AppendQuoted(nil, key)
		_, unit := v.measure(kind, "")
		fmt.Fprintf(v.session.out, "[%05.2f%%] Biggest %-6s found so far %s with %d %s\n", v.progress(), kind, t.largestKey, size, unit)
	}
	t.keys, t.size = t.keys+1, t.size+size
	v.types[kind], v.keys, v.keyBytes = t, v.keys+1, v.keyBytes+int64(len(key))
}

func (v *survey) progress() float64 { return min(ratio(100*v.keys, v.expected), 100) }

func ratio(a, b int64) float64 { return float64(a) / float64(max(b, 1)) }

// summary has the lines of redis-cli, which scripts parse.
func (v *survey) summary(complete bool) []byte {
	out := []byte("\n-------- summary -------\n\n")
	if !complete {
		out = fmt.Appendf(out, "[%05.2f%%] ", v.progress())
	}
	out = fmt.Appendf(out, "Sampled %d keys in the keyspace!\nTotal key length in bytes is %d (avg len %.2f)\n\n", v.keys, v.keyBytes, ratio(v.keyBytes, v.keys))
	totals := []byte("\n")
	for _, kind := range slices.Sorted(maps.Keys(v.types)) {
		t := v.types[kind]
		_, unit := v.measure(kind, "")
		if t.largestKey != nil {
			out = fmt.Appendf(out, "Biggest %6s found %s has %d %s\n", kind, t.largestKey, t.largest, unit)
		}
		totals = fmt.Appendf(totals, "%d %ss with %d %s (%05.2f%% of keys, avg size %.2f)\n", t.keys, kind, t.size, unit, ratio(100*t.keys, v.keys), ratio(t.size, t.keys))
	}
	return append(out, totals...)
}
