package channel

import "github.com/sextantdb/sextant/resp/glob"

// OnChange makes the registry call f, with no lock held, after a name has gained or lost a subscriber. REQUIRES: r is not in use yet.
func (r *Registry) OnChange(f func(k Kind, name string)) { r.changed = f }

// Receivers returns what Publish, or for Shard PublishShard, would return.
func (r *Registry) Receivers(k Kind, name []byte) int {
	n := r.Subscribers(k, name)
	if k == Shard {
		return n
	}
	r.patterns.mu.RLock()
	defer r.patterns.mu.RUnlock()
	r.patterns.index.candidates(name, func(e *pattern) {
		if glob.Match(e.name, name) {
			n += e.count()
		}
	})
	return n
}

func (p *patterns) subscribers(name []byte) int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if e := p.find.GetBytes(0, name); e != nil {
		return e.count()
	}
	return 0
}

// PatternCounts holds the subscriber counts of another node's patterns. The zero value is empty. Set needs exclusive access.
type PatternCounts struct {
	index  patternNode
	byName map[string]*countedPattern
}

type countedPattern struct {
	pattern
	subscribers int
}

// Set replaces the count of a pattern.
func (p *PatternCounts) Set(name string, subscribers int) {
	if e := p.byName[name]; e != nil {
		p.index.remove(&e.pattern)
		delete(p.byName, name)
	}
	if subscribers > 0 {
		if p.byName == nil {
			p.byName = map[string]*countedPattern{}
		}
		p.byName[name] = &countedPattern{pattern{members: members{name: name}}, subscribers}
		p.index.insert(&p.byName[name].pattern)
	}
}

// Len returns the number of patterns that have subscribers.
func (p *PatternCounts) Len() int { return len(p.byName) }

// Receivers adds the counts of the patterns that match a channel.
func (p *PatternCounts) Receivers(channel []byte) (n int) {
	p.index.candidates(channel, func(e *pattern) {
		if glob.Match(e.name, channel) {
			n += p.byName[e.name].subscribers
		}
	})
	return n
}
