// Package seriesrules tracks the compaction rules of time series for a restore or an import. It finds the rules that a cluster cannot
// hold, and rebuilds those that DUMP omits. It opens no connections.
package seriesrules

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// Rule names the two keys of a compaction rule.
type Rule struct {
	DB                  int
	Source, Destination string
}

// Keys returns the source and the destination.
func (r Rule) Keys() (source, destination replay.Key) {
	return replay.Key{DB: r.DB, Name: r.Source}, replay.Key{DB: r.DB, Name: r.Destination}
}

// SplitBy reports whether the keys have different slots in a cluster with these key groups.
func (r Rule) SplitBy(groups *slot.Groups) bool {
	return groups.OfString(r.Source) != groups.OfString(r.Destination)
}

// Compare orders rules by database and keys.
func (r Rule) Compare(other Rule) int {
	return cmp.Or(r.DB-other.DB, cmp.Compare(r.Source, other.Source), cmp.Compare(r.Destination, other.Destination))
}

// SeriesOf returns the time series of a record, or nil if rec is nil or has another type.
func SeriesOf(rec *rdb.Record) *series.Series {
	if rec == nil {
		return nil
	}
	return value.SeriesOf(rec.Value.Object)
}

// The ends of a rule.
const (
	sourceEnd = 1 << iota
	destinationEnd
)

// Graph holds the rules of a data set. The zero value is empty. One goroutine owns it.
type Graph struct {
	rules map[replay.Key][]Rule // by either key
	ends  map[Rule]uint8        // of the rules whose other end has not been seen
}

// Add records a rule, and reports whether it is new.
func (g *Graph) Add(r Rule) bool {
	source, destination := r.Keys()
	if r.Source == r.Destination || slices.Contains(g.rules[destination], r) {
		return false
	}
	if g.rules == nil {
		g.rules = map[replay.Key][]Rule{}
	}
	g.rules[source] = append(g.rules[source], r)
	g.rules[destination] = append(g.rules[destination], r)
	return true
}

// AddRecord takes a key of a snapshot. A rule counts once both of its keys have named each other.
func (g *Graph) AddRecord(rec *rdb.Record) {
	s := SeriesOf(rec)
	if s == nil || s.Key != string(rec.Key) { // RESTORE drops the rules of a series that has another name
		return
	}
	if s.HasSource {
		g.addEnd(Rule{rec.DB, s.Source, s.Key}, destinationEnd)
	}
	for i := range s.Rules {
		g.addEnd(Rule{rec.DB, s.Key, s.Rules[i].Destination}, sourceEnd)
	}
}

func (g *Graph) addEnd(r Rule, end uint8) {
	if g.ends == nil {
		g.ends = map[Rule]uint8{}
	}
	g.ends[r] |= end
	if g.ends[r] == sourceEnd|destinationEnd {
		delete(g.ends, r)
		g.Add(r)
	}
}

func (g *Graph) remove(r Rule) {
	source, destination := r.Keys()
	for _, key := range []replay.Key{source, destination} {
		g.rules[key] = slices.DeleteFunc(g.rules[key], func(other Rule) bool { return other == r })
		if len(g.rules[key]) == 0 {
			delete(g.rules, key)
		}
	}
}

// Forget drops the rules of one database, or of replay.AllDatabases.
func (g *Graph) Forget(db int) {
	maps.DeleteFunc(g.rules, func(key replay.Key, _ []Rule) bool { return db == replay.AllDatabases || key.DB == db })
	g.ends = nil
}

// Of returns the rules that name a key. The caller must not modify them.
func (g *Graph) Of(key replay.Key) []Rule { return g.rules[key] }

// All returns the rules in order.
func (g *Graph) All() (all []Rule) {
	for key, rules := range g.rules {
		for _, r := range rules {
			if r.Destination == key.Name {
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, Rule.Compare)
	return all
}

// Family returns key and all keys that rules connect to it.
func (g *Graph) Family(key replay.Key) []replay.Key {
	family := []replay.Key{key}
	for i := 0; i < len(family); i++ {
		for _, r := range g.rules[family[i]] {
			other, destination := r.Keys()
			if other == family[i] {
				other = destination
			}
			if !slices.Contains(family, other) {
				family = append(family, other)
			}
		}
	}
	return family
}

// Splits reports whether the family of a key has several slots in a cluster with these key groups.
func (g *Graph) Splits(key replay.Key, groups *slot.Groups) bool {
	return len(g.rules[key]) > 0 &&
		slices.ContainsFunc(g.Family(key), func(other replay.Key) bool { return groups.OfString(other.Name) != groups.OfString(key.Name) })
}

// SplitKeys returns the keys for which Splits holds.
func (g *Graph) SplitKeys(groups *slot.Groups) (keys []replay.Key) {
	for key := range g.rules {
		if g.Splits(key, groups) {
			keys = append(keys, key)
		}
	}
	return keys
}

// Change is the effect of a command on a Graph.
type Change struct{ Removed, Added []Rule }

// setOnly lets replay.Translate describe SET. It describes deletions, renames, moves and rules without a table.
var setOnly = split.Table{"SET": {SoleKey: 1}}

// ChangeOf returns the effect of a command that has succeeded. Its name is in upper case. If a rarer command overwrites a series,
// the graph keeps its rules.
func (g *Graph) ChangeOf(db int, argv []string) (c Change) {
	if argv[0] == "TS.CREATERULE" && len(argv) >= 3 {
		return Change{Added: []Rule{{db, argv[1], argv[2]}}}
	} else if len(g.rules) == 0 {
		return c
	} else if argv[0] == "TS.DELETERULE" && len(argv) == 3 {
		return Change{Removed: []Rule{{db, argv[1], argv[2]}}}
	}
	effect, _ := replay.Translate(setOnly, db, argv) // a command that cannot be replayed changes no rule
	for _, s := range effect.Steps {
		if !s.EndsValue() {
			continue
		}
		c.Removed = append(c.Removed, g.rules[s.Key]...)
		if s.Move != nil && s.Move.To.DB == db {
			c.Added = g.renamed(s.Key, s.Move.To.Name)
			c.Removed = append(c.Removed, g.rules[s.Move.To]...)
		}
	}
	return c
}

// renamed returns the rules of a key as they are after it has got another name.
func (g *Graph) renamed(key replay.Key, to string) (rules []Rule) {
	for _, r := range g.rules[key] {
		if r.Source == key.Name {
			r.Source = to
		} else {
			r.Destination = to
		}
		if r.Source != r.Destination {
			rules = append(rules, r)
		}
	}
	return rules
}

// Apply makes a change.
func (g *Graph) Apply(c Change) {
	if len(g.rules) > 0 {
		for _, r := range c.Removed {
			g.remove(r)
		}
	}
	for _, r := range c.Added {
		g.Add(r)
	}
}
