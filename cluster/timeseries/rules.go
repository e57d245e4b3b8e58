package timeseries

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
)

// Deleting a key does not update the other end of its rules. That end stays without effect, until a new rule replaces it. So no
// command drops a rule because the other key has yet to arrive, as during a restore or a slot migration.

// ruleKeys finds the other ends of one series' rules. It implements series.Destinations.
type ruleKeys struct {
	c      *command.Ctx // nil in a label query
	txn    *store.Txn
	slotOf func([]byte) slot.Slot // see Options.Slot
	series *series.Series
}

// ruleKeysOf makes the linked keys of s usable.
func (o Options) ruleKeysOf(c *command.Ctx, s *series.Series) (*ruleKeys, resp.Error) {
	l := &ruleKeys{c: c, txn: c.Txn, slotOf: o.Slot, series: s}
	writes := c.Cmd.Flags&command.Write != 0 // even with Effects.Off, because a standby journals the command itself
	for key := range s.Links() {
		if !l.mayLink(key) {
			continue
		}
		c.Scratch = append(c.Scratch[:0], key...)
		if err := c.Reach(c.Scratch); err != "" {
			return nil, err
		}
		if writes {
			// The lookup journals an expiry before any effect of this command. It also counts as a use, or a cache would evict the key.
			c.Write(c.Scratch)
			c.Effects.Links = append(c.Effects.Links, journal.Link{DB: c.Txn.DB(), Keys: [2]string{s.Key, key}})
		}
	}
	return l, ""
}

// mayLink reports whether a rule between the series and a key can be in force. A payload may name any key.
func (l *ruleKeys) mayLink(key string) bool {
	if key == l.series.Key {
		return false
	}
	return l.slotOf == nil || l.slotOf([]byte(key)) == l.slotOf([]byte(l.series.Key))
}

func (l *ruleKeys) find(key string) *series.Series {
	if !l.mayLink(key) {
		return nil
	}
	return l.txn.Series([]byte(key))
}

// destination returns nil unless the rule is in force.
func (l *ruleKeys) destination(r *series.Rule) *series.Series {
	if s := l.find(r.Destination); l.series.RuleTo(s) != nil {
		return s
	}
	return nil
}

// incoming returns the rule in force that writes to the series, or nil.
func (l *ruleKeys) incoming() *series.Rule {
	if !l.series.HasSource {
		return nil
	}
	return l.find(l.series.Source).RuleTo(l.series)
}

// outgoing returns the rules in force that read the series.
func (l *ruleKeys) outgoing() []series.Rule {
	return slices.DeleteFunc(slices.Clone(l.series.Rules), func(r series.Rule) bool { return l.destination(&r) == nil })
}

// Edit implements series.Destinations.
func (l *ruleKeys) Edit(r *series.Rule, closed bool) *series.Series {
	s := l.destination(r)
	if s != nil {
		key := []byte(r.Destination)
		l.txn.Edit(key)
		if closed {
			l.c.Notify(command.EventModule, "ts.add:dest", key)
		}
	}
	return s
}

// latest returns the open bucket of the rule that writes to the series.
func (l *ruleKeys) latest() (series.Sample, bool) {
	if r := l.incoming(); r != nil {
		return r.Latest()
	}
	return series.Sample{}, false
}

// open returns the ruleKeys of an existing series that the command may change.
func (o Options) open(c *command.Ctx, key []byte) (*ruleKeys, resp.Error) {
	s, err := seriesIn(c.Write(key))
	if err != "" {
		return nil, err
	}
	return o.ruleKeysOf(c, s)
}

func parseRule(argv [][]byte) (r series.Rule, err resp.Error) {
	const withAlignment = 7
	if len(argv) > withAlignment || !command.Is(argv[3], "AGGREGATION") {
		return r, errArity
	}
	aggregators, duration, err := options(argv[4:]).aggregation()
	r = series.Rule{Destination: string(argv[2]), Buckets: series.Buckets{Duration: duration}, Open: series.NoBucket}
	ok := true
	if len(argv) == withAlignment {
		r.Alignment, ok = parseTime(argv[withAlignment-1])
	}
	switch {
	case err != "":
		return r, err
	case !ok:
		return r, tsdb + "Couldn't parse alignTimestamp"
	case len(aggregators) != 1:
		return r, tsdb + "CREATERULE requires exactly one aggregation type"
	case bytes.Equal(argv[1], argv[2]):
		return r, tsdb + "the source key and destination key should be different"
	}
	r.Aggregator = aggregators[0]
	return r, ""
}

func (o Options) createRule(c *command.Ctx) {
	rule, err := parseRule(c.Argv)
	if err == "" && o.Slot != nil && o.Slot(c.Argv[1]) != o.Slot(c.Argv[2]) {
		err = command.ErrRuleAcrossSlots
	}
	if fail(c, err) {
		return
	}
	source, err := o.open(c, c.Argv[1])
	if err == "" && source.incoming() != nil {
		err = tsdb + "the source key already has a source rule"
	}
	if fail(c, err) {
		return
	}
	destination, err := o.open(c, c.Argv[2])
	switch {
	case err != "":
	case len(destination.outgoing()) > 0:
		err = tsdb + "the destination key already has a dst rule"
	case destination.incoming() != nil:
		err = tsdb + "the destination key already has a src rule"
	}
	if fail(c, err) {
		return
	}
	rules := append(source.outgoing(), rule)
	c.Txn.Edit(c.Argv[1])
	c.Txn.Edit(c.Argv[2])
	source.series.Unlink()
	destination.series.Unlink()
	source.series.Rules = rules
	destination.series.Source, destination.series.HasSource = source.series.Key, true
	c.Notify(command.EventModule, "ts.createrule:src", c.Argv[1])
	c.Notify(command.EventModule, "ts.createrule:dest", c.Argv[2])
	c.Out.OK()
}

func (o Options) deleteRule(c *command.Ctx) {
	source, err := o.open(c, c.Argv[1])
	if fail(c, err) {
		return
	}
	s, destination := source.series, source.find(string(c.Argv[2]))
	if s.RuleTo(destination) == nil {
		c.Fail(tsdb + "compaction rule does not exist")
		return
	}
	c.Txn.Edit(c.Argv[1])
	c.Txn.Edit(c.Argv[2])
	s.Rules = slices.DeleteFunc(s.Rules, func(r series.Rule) bool { return r.Destination == destination.Key })
	destination.Unlink()
	c.Notify(command.EventModule, "ts.deleterule:src", c.Argv[1])
	c.Notify(command.EventModule, "ts.deleterule:dest", c.Argv[2])
	c.Out.OK()
}

// Relink makes the rules of a series refer to its next name. RENAME calls it just before it moves any key, unless it returns an error.
func (o Options) Relink(c *command.Ctx, from, to []byte) resp.Error {
	s := c.Txn.Series(from)
	if s == nil || !s.Linked() {
		return ""
	}
	l, err := o.ruleKeysOf(c, s)
	if err != "" {
		return err
	}
	name := string(to)
	// The key that the series replaces may be the other end of a rule.
	outgoing := slices.DeleteFunc(l.outgoing(), func(r series.Rule) bool { return r.Destination == name })
	hasSource := l.incoming() != nil && s.Source != name
	if (hasSource || len(outgoing) > 0) && !l.mayLink(name) {
		return command.ErrRuleAcrossSlots
	}
	for i := range outgoing {
		if destination := l.Edit(&outgoing[i], false); destination != nil { // Redis can save two rules with one destination
			destination.Source = name
		}
	}
	if hasSource {
		c.Txn.Edit([]byte(s.Source))
		source := l.find(s.Source)
		source.Rules = slices.DeleteFunc(source.Rules, func(r series.Rule) bool { return r.Destination == name })
		source.RuleTo(s).Destination = name
	}
	c.Txn.Edit(from)
	sourceKey := s.Source
	s.Unlink()
	s.Rules = outgoing
	if hasSource {
		s.Source, s.HasSource = sourceKey, true
	}
	return ""
}
