package agent

import (
	"bytes"
	"math"

	"github.com/sextantdb/sextant/cluster/internal/scancursor"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func scanCommand(run func(*command.Ctx)) command.Command {
	return command.Command{
		Name: "CLUSTERSCAN", Since: "9.1.0", Group: command.Cluster, Arity: -2, ACL: command.CatKeyspace,
		Flags: command.ReadOnly | command.TouchesArbitraryKeys | command.WholeDB, Keys: []command.KeySpec{command.At(1, command.NotKey)},
		Args: "cursor [MATCH pattern:pattern] [COUNT count:int] [TYPE type] [SLOT slot:int]", Reply: "[bulk, [bulk...]]", Run: run,
		Tips: []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
		Doc:  command.Doc{Summary: "Iterates over the keys of the whole cluster.", Complexity: "O(N), N keys visited"},
	}
}

const anySlot = -1

type scanOptions struct {
	count           int64
	pattern         []byte
	typ             value.Type
	typed           bool
	slot, matchSlot int // from SLOT and MATCH, or anySlot
}

// parseScanOptions answers any error.
func parseScanOptions(c *command.Ctx) (o scanOptions, ok bool) {
	o = scanOptions{count: 10, pattern: []byte("*"), slot: anySlot, matchSlot: anySlot}
	fail := func(err resp.Error) (scanOptions, bool) {
		c.Fail(err)
		return o, false
	}
	for i := 2; i < len(c.Argv); i += 2 {
		if i+1 == len(c.Argv) {
			return fail(resp.ErrSyntax)
		}
		switch option, arg := c.Argv[i], c.Argv[i+1]; {
		case command.Is(option, "COUNT"):
			if o.count, ok = value.ParseInt(arg); !ok {
				return fail(resp.ErrNotInteger)
			} else if o.count < 1 {
				return fail(resp.ErrSyntax)
			}
		case command.Is(option, "MATCH"):
			o.pattern, o.matchSlot = arg, patternSlot(arg)
		case command.Is(option, "TYPE"):
			if o.typ, o.typed = value.ParseType(arg); !o.typed {
				return fail(resp.Errorf("ERR unknown type name '%.128s'", arg))
			}
		case !command.Is(option, "SLOT"):
			return fail(resp.ErrSyntax)
		case o.slot != anySlot:
			return fail("ERR SLOT option can only be specified once")
		default:
			s, ok := slot.Parse(arg)
			if !ok {
				return fail(resp.ErrInvalidSlot)
			}
			o.slot = int(s)
		}
	}
	return o, true
}

func (o *scanOptions) matches(e store.Entry) bool {
	return (!o.typed || e.Type() == o.typ) && (string(o.pattern) == "*" || glob.Match(o.pattern, e.Key()))
}

// scanner runs CLUSTERSCAN. Each process orders keys differently, so a cursor of another origin restarts its slot.
type scanner struct{ origin string }

func newScanner() scanner { return scanner{scancursor.NewOrigin()} }

func startOf(s slot.Slot) string { return scancursor.Cursor{Slot: s}.String() }

func (s scanner) scan(a *Agent, c *command.Ctx) {
	o, ok := parseScanOptions(c)
	if !ok {
		return
	}
	first, only := string(c.Argv[1]) == scancursor.Edge, max(o.slot, o.matchSlot)
	switch cursor, valid := scancursor.Parse(c.Argv[1]); {
	case !first && !valid:
		c.Fail("ERR Invalid cursor")
	case !first && o.slot != anySlot && o.slot != int(cursor.Slot):
		c.Fail("ERR Cursor slot mismatch with SLOT argument")
	case o.slot != anySlot && o.matchSlot != anySlot && o.slot != o.matchSlot, only != anySlot && only < int(cursor.Slot):
		writeScanPage(c.Out, scancursor.Edge, nil)
	case first, only > int(cursor.Slot):
		writeScanPage(c.Out, startOf(slot.Slot(max(only, 0))), nil)
	default:
		s.page(c, a.routes.Load(), &o, cursor, only != anySlot)
	}
}

// linkHost is a command.Host that serves the links of endpoints.
type linkHost interface{ OverLink() bool }

// page answers one step of a scan. A migrating slot is scanned on its source and then, through ASK, on its target. Keys move in
// the same direction, so none is missed.
func (s scanner) page(c *command.Ctx, r *routes, o *scanOptions, cursor scancursor.Cursor, oneSlot bool) {
	link, ok := c.Host.(linkHost)
	v, _ := r.open(true, command.RouteQuery{Slot: cursor.Slot, TLS: c.Sess.Any(session.TLS), IPv6: c.Sess.Any(session.IPv6), NodeIDs: ok && link.OverLink()})
	migrating := v.Kind == command.Migrating
	if cursor.AtTarget && migrating {
		c.Fail(v.Err)
		return
	}
	if c.Txn.Store().Hidden(cursor.Slot) {
		c.Fail(resp.ErrTryAgain)
		return
	}
	if !cursor.IsFrom(s.origin) {
		cursor.Position = 0
	}
	last := cursor.Slot
	if !oneSlot && !migrating && !cursor.AtTarget {
		last = r.endOfRun(last, c.Txn.Store())
	}
	slots := slot.SetOf(slot.Range{First: cursor.Slot, Last: last})
	keys := make([][]byte, 0, 32)
	next := c.Txn.Scan(cursor.Position*slot.Count+uint64(cursor.Slot), int(min(o.count, math.MaxInt32)), &slots, func(e store.Entry) {
		if o.matches(e) {
			keys = append(keys, e.Key())
		}
	})
	switch {
	case next != 0:
		cursor.Origin, cursor.Slot, cursor.Position = s.origin, slot.Slot(next%slot.Count), next/slot.Count
		writeScanPage(c.Out, cursor.String(), keys)
	case migrating:
		writeScanPage(c.Out, scancursor.Cursor{AtTarget: true, Slot: last}.String(), keys)
	case oneSlot || last == slot.Count-1:
		writeScanPage(c.Out, scancursor.Edge, keys)
	default:
		writeScanPage(c.Out, startOf(last+1), keys)
	}
}

// endOfRun extends a range from s over the following slots whose keys are all on this node, and returns its last slot.
func (r *routes) endOfRun(s slot.Slot, data *store.Store) slot.Slot {
	end := slot.Slot(slot.Count)
	for i := range r.asks {
		if open := r.asks[i].slot; open > s {
			end = min(end, open)
		}
	}
	if hidden, ok := data.NextHidden(s + 1); ok {
		end = min(end, hidden)
	}
	for s+1 < end {
		if owner := r.owner[s+1]; owner == topology.NoOwner || owner != r.me && owner != r.primary {
			break
		}
		s = min(slot.Slot(r.owner.EndOfRun(int(s)+1)), end-1)
	}
	return s
}

func writeScanPage(w *resp.Writer, cursor string, keys [][]byte) {
	w.Array(2)
	w.BulkString(cursor)
	w.Array(len(keys))
	for _, key := range keys {
		w.Bulk(key)
	}
}

// patternSlot returns the slot of all keys that match a glob pattern, or anySlot.
func patternSlot(pattern []byte) int {
	literal := pattern
	if i := bytes.IndexAny(pattern, `*?[\`); i >= 0 {
		if literal = pattern[:i]; len(slot.Tag(literal)) == len(literal) {
			return anySlot
		}
	}
	return int(slot.Of(literal))
}
