package agent

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint/scancursor"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func scanCommand(run func(*command.Ctx)) command.Command {
	return command.Command{
		Name: "CLUSTERSCAN", Since: "9.1.0", Group: command.Cluster, Arity: -2, ACL: command.CatKeyspace,
		Flags: command.ReadOnly | command.TouchesArbitraryKeys | command.WholeDB, Scope: command.ScopeCursor,
		Keys: []command.KeySpec{command.At(1, command.NotKey)},
		Args: "cursor [MATCH pattern:pattern] [COUNT count:int] [TYPE type] [SLOT slot:int]", Reply: "[bulk, [bulk...]]", Run: run,
		Tips: []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
		Doc:  command.Doc{Summary: "Iterates over the keys of the whole cluster.", Complexity: "O(N), N keys visited"},
	}
}

const anySlot = -1

type scanOptions struct {
	count           int64
	pattern         glob.Matcher
	filtered        bool // pattern applies
	typ             value.Type
	typed           bool
	blessed         bool // FLAG NO-EVICT, which serves the endpoint's BLESS SCAN
	slot, matchSlot int  // from SLOT and MATCH, or anySlot
}

// parseScanOptions answers any error.
func parseScanOptions(c *command.Ctx) (o scanOptions, ok bool) {
	o = scanOptions{count: 10, slot: anySlot, matchSlot: anySlot}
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
			o.count, ok = value.ParseInt(arg)
			if !ok {
				return fail(resp.ErrNotInteger)
			} else if o.count < 1 {
				return fail(resp.ErrSyntax)
			}
		case command.Is(option, "MATCH"):
			if !c.CheckPatterns(arg) {
				return o, false
			}
			o.pattern, o.filtered, o.matchSlot = glob.NewMatcher(arg), string(arg) != "*", patternSlot(c.Txn.Store().Groups(), arg)
		case command.Is(option, "TYPE"):
			o.typ, o.typed = value.ParseType(arg)
			if !o.typed {
				return fail(resp.Errorf("ERR unknown type name '%.128s'", arg))
			}
		case command.Is(option, "FLAG") && command.Is(arg, "NO-EVICT") && c.Host.OverLink():
			o.blessed = true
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
	return (!o.blessed || e.Blessed()) && (!o.typed || e.Type() == o.typ) && (!o.filtered || o.pattern.Match(e.Key()))
}

// scanner runs CLUSTERSCAN. Each process orders keys differently, so a cursor of another origin restarts its slot.
type scanner struct {
	origin string
	runs   memo[routes, []slot.Range]
}

func newScanner() *scanner { return &scanner{origin: scancursor.NewOrigin()} }

func startOf(s slot.Slot, groupCommits uint64) string {
	return scancursor.Cursor{Slot: s, GroupCommits: groupCommits}.String()
}

// groupCommits returns the count of key group changes that the client's cursor must have. It is 0 over a link, because the endpoint's
// SCAN keeps its own count. It is also 0 beside release 0.11.0, which drops the count, so that the scan would start over for ever.
func groupCommits(a *Agent, c *command.Ctx) uint64 {
	if c.Host.OverLink() || !a.View().Supports(feature.Release012) {
		return 0
	}
	return a.opt.GroupCommits()
}

// scan starts over after a change of the key groups, which can move keys to a slot that it has passed. It is refused during a change,
// because other nodes may use the new groups already.
func (s *scanner) scan(a *Agent, c *command.Ctx) {
	commits, mark := groupCommits(a, c), c.Out.Len()
	if c.Txn.Store().HasOtherGroups() {
		c.Fail(resp.ErrTryAgain)
		return
	}
	s.step(a, c, commits)
	if c.Err == "" && groupCommits(a, c) != commits { // a whole change has passed, perhaps while the command waited for a stripe
		c.Out.Truncate(mark)
		c.Fail(resp.ErrTryAgain)
	}
}

func (s *scanner) step(a *Agent, c *command.Ctx, commits uint64) {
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
	case o.slot != anySlot && o.matchSlot != anySlot && o.slot != o.matchSlot:
		writeScanPage(c.Out, scancursor.Edge, nil)
	case first, cursor.GroupCommits != commits, only > int(cursor.Slot):
		writeScanPage(c.Out, startOf(slot.Slot(max(only, 0)), commits), nil)
	case only != anySlot && only < int(cursor.Slot):
		writeScanPage(c.Out, scancursor.Edge, nil)
	default:
		s.page(c, a.routes.Load, &o, cursor, only != anySlot)
	}
}

// page answers one step of a scan. A migrating slot is scanned on its source and then, through ASK, on its target. Keys move in
// the same direction, so none is missed.
func (s *scanner) page(c *command.Ctx, current func() *routes, o *scanOptions, cursor scancursor.Cursor, oneSlot bool) {
	r, data := current(), c.Txn.Store()
	v, _ := r.Open(true, &command.RouteQuery{
		Slot: cursor.Slot, TLS: c.Sess.Any(session.TLS), IPv6: c.Sess.Any(session.IPv6), NodeIDs: c.Host.OverLink(),
	})
	migrating := v.Kind == command.Migrating
	if cursor.AtTarget && migrating {
		c.Fail(v.Err)
		return
	}
	if data.Hidden(cursor.Slot) {
		c.Fail(resp.ErrTryAgain)
		return
	}
	if !cursor.IsFrom(s.origin) {
		cursor.Position = 0
	}
	last := cursor.Slot
	if !oneSlot && !migrating && !cursor.AtTarget {
		last = endOfRun(s.runs.get(r, (*routes).LocalRuns), last, data)
	}
	keys, next := o.collect(c.Txn, make([][]byte, 0, 32), cursor, last)
	// Only the cursor's stripe was held from the start, so keys may have left a later slot before the scan reached it.
	if last > cursor.Slot && (current() != r || hiddenUpTo(data, cursor.Slot+1, last)) {
		last = cursor.Slot
		keys, next = o.collect(c.Txn, keys[:0], cursor, last)
	}
	switch {
	case next != 0:
		cursor.Origin, cursor.Slot, cursor.Position = s.origin, slot.Slot(next%slot.Count), next/slot.Count
		writeScanPage(c.Out, cursor.String(), keys)
	case migrating:
		writeScanPage(c.Out, scancursor.Cursor{AtTarget: true, Slot: last, GroupCommits: cursor.GroupCommits}.String(), keys)
	case oneSlot || last == slot.Count-1:
		writeScanPage(c.Out, scancursor.Edge, keys)
	default:
		writeScanPage(c.Out, startOf(last+1, cursor.GroupCommits), keys)
	}
}

// collect appends the matching keys of one page that ends in slot last at the latest. next is the cursor of Txn.Scan. In a
// slot with millions of keys, the page exceeds COUNT up to the next position that the endpoint's SCAN can return as a double.
func (o *scanOptions) collect(t *store.Txn, keys [][]byte, from scancursor.Cursor, last slot.Slot) (_ [][]byte, next uint64) {
	var slots slot.Set
	slots.AddRange(slot.Range{First: from.Slot, Last: last})
	visit := func(e store.Entry) {
		if o.matches(e) {
			keys = append(keys, e.Key())
		}
	}
	next = t.Scan(from.Position*slot.Count+uint64(from.Slot), int(min(o.count, math.MaxInt32)), &slots, visit)
	for !scancursor.FitsDouble(next / slot.Count) {
		next = t.Scan(next, 1, &slots, visit)
	}
	return keys, next
}

// endOfRun extends a range from s over the following slots whose keys are all on this node, and returns its last slot.
func endOfRun(runs []slot.Range, s slot.Slot, data *store.Store) slot.Slot {
	i, _ := slices.BinarySearchFunc(runs, s+1, func(r slot.Range, next slot.Slot) int { return int(r.Last) - int(next) })
	if i == len(runs) || runs[i].First > s+1 {
		return s
	}
	if hidden, ok := data.NextHidden(s + 1); ok {
		return min(runs[i].Last, hidden-1)
	}
	return runs[i].Last
}

func hiddenUpTo(data *store.Store, first, last slot.Slot) bool {
	hidden, ok := data.NextHidden(first)
	return ok && hidden <= last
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
func patternSlot(g *slot.Groups, pattern []byte) int {
	if s, ok := g.OfPattern(pattern); ok {
		return int(s)
	}
	return anySlot
}
