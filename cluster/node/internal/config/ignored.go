package config

import "strings"

// WarnIgnored calls warn for each setting that has no effect, now and after each CONFIG SET that
// changes it. The problem completes a sentence that begins with the name. Call it before the node starts.
func WarnIgnored(c *Config, warn func(name, problem string)) {
	// find returns "" if there is nothing to warn about.
	watch := func(name string, find func(*Values) string) {
		check := func(v *Values) {
			if problem := find(v); problem != "" {
				warn(name, problem)
			}
		}
		check(c.Now())
		c.OnChange(func(_, v *Values) error { check(v); return nil }, name)
	}
	defaults := newConfig("").Now()
	for _, d := range c.table {
		if d.flags&ignored == 0 {
			continue
		}
		watch(d.name, func(v *Values) string {
			if sameValue(d.get(v), d.get(defaults)) {
				return ""
			}
			return "is set but has no effect. " + d.doc
		})
	}
	watch("replica-ignore-maxmemory", func(v *Values) string {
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
