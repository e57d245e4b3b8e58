package audit

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

const (
	repeatInterval = time.Minute
	// maxKinds bounds the counted kinds of denials, and separately the others, so that failed logins cannot hide a successful one.
	maxKinds = 4096
)

// repeatKey holds the fields in which repeats are equal. They may differ in the client's port, the database and the objects.
type repeatKey struct {
	event, outcome, user, host, port, linkUser, linkHost, method, reason, command string
}

func keyOf(r record) repeatKey {
	key := repeatKey{r.Event, r.Outcome, r.User, hostOf(r.Addr), r.Port, r.LinkUser, "", r.Method, r.Reason, r.Command}
	if r.LinkAddr != "" {
		key.linkHost = hostOf(r.LinkAddr)
	}
	return key
}

func (k repeatKey) summary(count int64) record {
	return record{
		Event: k.event, Outcome: k.outcome, User: k.user, Addr: k.host, Port: k.port, LinkUser: k.linkUser, LinkAddr: k.linkHost,
		Method: k.method, Reason: k.reason, Command: k.command, Count: count,
	}
}

// repeats counts equal records. It has no clock: its owner calls flush at each repeatInterval.
type repeats struct {
	mu              sync.Mutex
	denials, others map[repeatKey]int64 // guarded by mu; the records that have not been written
}

// first reports whether r must be written. Otherwise it counts r.
func (p *repeats) first(r record) bool {
	key := keyOf(r)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.others == nil {
		p.denials = map[repeatKey]int64{}
		p.others = map[repeatKey]int64{}
	}
	counts := p.others
	if r.Outcome == outcomeDenied {
		counts = p.denials
	}
	_, seen := counts[key]
	switch {
	case seen:
		counts[key]++
	case len(counts) >= maxKinds:
		counts[repeatKey{event: r.Event, outcome: r.Outcome}]++
	default:
		counts[key] = 0
		return true
	}
	return false
}

// flush returns one record for each kind that has repeated, and forgets the other kinds.
func (p *repeats) flush() (summaries []record) {
	p.mu.Lock()
	for _, counts := range []map[repeatKey]int64{p.denials, p.others} {
		for key, count := range counts {
			if count == 0 {
				delete(counts, key)
				continue
			}
			summaries = append(summaries, key.summary(count))
			counts[key] = 0
		}
	}
	p.mu.Unlock()
	slices.SortFunc(summaries, func(a, b record) int {
		return cmp.Or(cmp.Compare(a.Event, b.Event), cmp.Compare(a.User, b.User), cmp.Compare(a.Addr, b.Addr))
	})
	return summaries
}
