package seeds

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/cluster/membership/formation"
)

func TestAffiliation(t *testing.T) {
	of := func(name string, hosts ...string) Affiliation {
		a := Affiliation{Name: name, Hostname: "db-1"}
		for _, host := range hosts {
			a.Seeds = append(a.Seeds, Entry{host, 6379})
		}
		return a
	}
	for name, c := range map[string]struct {
		ours, theirs   Affiliation
		joins, invites bool
	}{
		"equal names":          {of("a", "db"), of("a", "alias"), true, true},
		"different names":      {of("a", "db"), of("b", "db"), false, false},
		"one name":             {of("a", "db"), of("", "db"), false, false},
		"a name without seeds": {of("", "db"), of("b"), false, false},
		"an earlier release":   {of("a", "db"), of(""), true, true},
		"equal seeds":          {of("", "db"), of("", "db"), true, true},
		"a stale DNS answer":   {of("", "staging"), of("", "db"), false, false},
		"a reused address":     {of("", "fd00::1", "fd00::2"), of("", "fd00::1", "fd00::3"), true, false},
		"its host name":        {of("", "db-1"), of("", "db"), true, false},
		"it knows only itself": {of("", "db"), of("", "fd00::1"), false, true},
	} {
		info := map[string]string{}
		for _, f := range c.theirs.Fields() {
			info[f.Name] = f.Value
		}
		seed := &formation.Seed{Host: "fd00::1", Port: 6379}
		assert.Equal(t, c.joins, c.ours.check(seed, parseAffiliation(info), false) == nil, name)
		assert.Equal(t, c.invites, c.ours.check(seed, parseAffiliation(info), true) == nil, name)
	}
}
