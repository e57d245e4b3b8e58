package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxNamed bounds the addresses that a summary lists for one value.
const maxNamed = 3

// consequences end the summary for the settings whose difference does harm that their name does not suggest.
var consequences = map[string]string{
	"appendonly":                ". A node without an AOF loses its recent writes in a crash",
	"cluster-consistency":       ". A shard can lose acknowledged writes in a failover while its primary is async",
	"maxmemory-cache-databases": ". After a failover or a slot move, a node may evict keys that were protected, or refuse writes",
	"value-compression": ". A replica without it can need three times the memory of its primary, " +
		"and once promoted evicts most of its keys or refuses writes",
}

// group is the members that have one value.
type group struct {
	value string
	addrs []string
}

func (g group) String() string {
	if more := len(g.addrs) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(g.addrs[:maxNamed], ", "), more)
	}
	return strings.Join(g.addrs, ", ")
}

// groupBy groups members by a value, the smallest group first. It skips those for which the value is unknown.
func groupBy(members []*Member, value func(*Report) (string, bool)) (groups []group) {
	addrs := map[string][]string{}
	for _, m := range members {
		if v, known := value(m.Report); known {
			addrs[v] = append(addrs[v], m.Addr)
		}
	}
	for v, list := range addrs {
		slices.Sort(list)
		groups = append(groups, group{v, list})
	}
	slices.SortFunc(groups, func(a, b group) int { return cmp.Or(len(a.addrs)-len(b.addrs), cmp.Compare(a.addrs[0], b.addrs[0])) })
	return groups
}

func describe(groups []group, label func(i int, value string) string) string {
	parts := make([]string, len(groups))
	for i, g := range groups {
		parts[i] = label(i, g.value) + " on " + g.String()
	}
	return strings.Join(parts, "; ")
}

// drift compares the members that can hold data.
func drift(all []Member) (findings []Finding) {
	var members []*Member
	shards := map[string][]*Member{}
	for i := range all {
		if m := &all[i]; m.Report != nil && !m.Witness {
			members = append(members, m)
			shards[cmp.Or(m.Primary, m.ID)] = append(shards[cmp.Or(m.Primary, m.ID)], m)
		}
	}
	differs := func(name, scope string, groups []group) {
		if len(groups) > 1 {
			values := describe(groups, func(_ int, value string) string { return strconv.Quote(value) })
			findings = append(findings, SettingsDiffer.Findingf("", "%s differs %s: %s%s", name, scope, values, consequences[name]).
				advise("Give the nodes the same %s in their configuration files. Apply it with CONFIG SET, or with a restart if CONFIG SET refuses it.", name))
		}
	}
	for _, name := range ComparedSettings {
		differs(name, "between nodes", groupBy(members, func(r *Report) (string, bool) {
			value, known := r.Settings[name]
			return value, known
		}))
	}
	for _, primary := range slices.Sorted(maps.Keys(shards)) { // shards may differ in size on purpose
		differs("maxmemory", "within a shard", groupBy(shards[primary], func(r *Report) (string, bool) {
			return strconv.FormatInt(r.MaxMemory, 10), r.UsedMemory > 0
		}))
	}
	return slices.Concat(findings, hiddenPolicy(members), userDrift(members))
}

// hiddenPolicy warns of a shared maxmemory-policy that a member's own cache databases override. It applies on every other member.
func hiddenPolicy(members []*Member) []Finding {
	for _, m := range members {
		policy, known := m.Report.Settings["maxmemory-policy"]
		if known && policy != "noeviction" && m.Report.Settings["maxmemory-cache-databases"] != "" {
			return []Finding{SettingsDiffer.Findingf("", "%s has cache databases, but the shared maxmemory-policy is %s, so a node without that list evicts any key", m.Addr, policy).
				advise("Run CONFIG SET maxmemory-policy noeviction on the endpoint.")}
		}
	}
	return nil
}

// userDrift names each user that differs. If the users could not be listed, it compares their digests.
func userDrift(members []*Member) (findings []Finding) {
	const advice = "Apply the same ACL rules and passwords to all nodes. Until then, a failover or a redirection can lock clients out."
	const missing = "missing"
	variant := func(i int, value string) string {
		if value == missing {
			return missing
		}
		return "variant " + strconv.Itoa(i+1) // the rules contain password hashes
	}
	names := map[string]string{}
	for _, m := range members {
		maps.Copy(names, m.Report.Users)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		groups := groupBy(members, func(r *Report) (string, bool) { return cmp.Or(r.Users[name], missing), r.Users != nil })
		if len(groups) > 1 {
			findings = append(findings, UsersDiffer.Findingf("", "ACL user %q differs between nodes: %s", name, describe(groups, variant)).advise(advice))
		}
	}
	groups := groupBy(members, func(r *Report) (string, bool) { return r.UsersDigest, r.UsersDigest != "" })
	if len(findings) == 0 && len(groups) > 1 {
		findings = append(findings, UsersDiffer.Findingf("", "ACL users differ between nodes: %s", describe(groups, variant)).advise(advice))
	}
	return findings
}
