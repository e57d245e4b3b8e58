package config

import "strings"

// WarnIgnored calls warn for each setting that has no effect, now and after each CONFIG SET that
// changes it. The problem completes a sentence that begins with the name. Call it before the node starts.
func WarnIgnored(c *Config, warn func(name, problem string)) {
	// find returns "" if there is nothing to warn about.
	watch := func(d *directive, find func(*Values) string) {
		check := func(v *Values) {
			if problem := find(v); problem != "" {
				warn(d.name, problem)
			}
		}
		check(c.Now())
		Watch(c, d.get, func(string) { check(c.Now()) })
	}
	defaults := newConfig("").Now()
	for _, d := range c.table {
		if d.flags&ignored == 0 {
			continue
		}
		watch(d, func(v *Values) string {
			if sameValue(d.get(v), d.get(defaults)) {
				return ""
			}
			return "is set but has no effect. " + d.doc
		})
	}
	watch(c.byName["replica-ignore-maxmemory"], func(v *Values) string {
		if !v.ReplicaIgnoreMaxMemory && v.ClusterConsistency == ConsistencyStrict {
			return "is set but has no effect. In strict mode a replica must keep every acknowledged write."
		}
		return ""
	})
}

// sameValue compares two values that may differ in case or in their memory unit.
func sameValue(a, b string) bool {
	x, aIsSize := parseMemory(a)
	y, bIsSize := parseMemory(b)
	return strings.EqualFold(a, b) || aIsSize && bIsSize && x == y
}
