package live

import (
	"cmp"
	"slices"
)

// Count is how often a name has occurred.
type Count struct {
	Name  string `json:"name"`
	Calls int64  `json:"calls"`
}

const (
	maxTallied = 2000
	topCounts  = 15
)

// tally counts names in bounded memory. When it is full, it forgets the rarer half, so a frequent name that comes late still counts.
type tally map[string]int64

func (t *tally) add(name string) {
	if *t == nil {
		*t = tally{}
	}
	(*t)[name]++
	if len(*t) > maxTallied {
		for _, rare := range t.sorted()[maxTallied/2:] {
			delete(*t, rare.Name)
		}
	}
}

func (t tally) sorted() []Count {
	all := make([]Count, 0, len(t))
	for name, calls := range t {
		all = append(all, Count{name, calls})
	}
	slices.SortFunc(all, func(a, b Count) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Name, b.Name)) })
	return all
}

func (t tally) top() []Count { return t.sorted()[:min(len(t), topCounts)] }
