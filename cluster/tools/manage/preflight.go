package manage

import (
	"fmt"
	"slices"
	"sort"
	"strings"
)

// Fact is what was found out about one node before anything is written to it.
type Fact struct {
	Addr string // as the user gave it
	// Err says why the node could not be asked; the rest is empty then.
	Err     string
	NoAuth  bool // the error is that a password is needed, or that it is wrong
	Enabled bool // cluster_enabled:1
	ID      string
	CPort   int
	Known   int    // nodes it knows, itself included
	Slots   int    // slots it holds or knows of
	Keys    int64  // keys in all databases
	Loading bool   // still loads its data set
	Server  string // server_name, "redis" when it has none
	Version string // of the server
	Member  bool   // of the cluster that the others are to join: it need not be empty
	// LockedOut: it asks for a password and has no masterauth, so it could not log in at a primary that asks for one too.
	LockedOut bool
	// BusErr says why its bus port cannot be reached from here, "" when it can. Only the nodes need that port, so the tools leave it empty.
	BusErr string
	// Zone is its availability-zone, or "".
	Zone string
	// Advice is the next step for Err, if the caller knows one.
	Advice  string
	Witness bool // cluster-witness
	// NeedsPassword is true if it has a requirepass, and NoMasterAuth if it is a Redis or Valkey server whose masterauth is known to be empty.
	NeedsPassword, NoMasterAuth bool
}

// Reach is one node's attempt to reach another's two ports.
type Reach struct {
	From, To int    // indexes of the facts
	Client   string // "ok" or why not
	Bus      string
}

// Problem is a reason not to begin, and what to do about it.
type Problem struct {
	Addr string `json:"node"`
	What string `json:"problem"`
	Do   string `json:"advice"`
}

func (p Problem) String() string { return p.Addr + ": " + p.What + "\n    " + p.Do }

// Preflight judges whether a cluster can be made of the nodes. All problems are told, not
// only the first.
func Preflight(facts []Fact, reach []Reach) (out []Problem) {
	byAddr, byID := map[string]int{}, map[string]int{}
	versions := map[string][]string{}
	joining := slices.ContainsFunc(facts, func(f Fact) bool { return f.Member })
	for i, f := range facts {
		add := func(what, do string, args ...any) { out = append(out, Problem{f.Addr, what, fmt.Sprintf(do, args...)}) }
		if first, twice := byAddr[f.Addr]; twice {
			add("given twice", "It is already number %d in the list; name each node once.", first+1)
			continue
		}
		byAddr[f.Addr] = i
		switch {
		case f.Advice != "":
			add(f.Err, "%s", f.Advice)
			continue
		case f.NoAuth:
			add(f.Err, "Give the password with -a, --askpass or in the variable REDISCLI_AUTH.")
			continue
		case f.Err != "":
			add(f.Err, "Start the node, or check the address and any firewall.")
			continue
		}
		if !f.Enabled {
			add("is not configured as a cluster node", "Set \"cluster-enabled yes\" in its configuration and start it again.")
			continue
		}
		if first, copied := byID[f.ID]; copied {
			add("has the same node id as "+facts[first].Addr+" ("+f.ID+")",
				"Its cluster-config-file is a copy. Stop one of the two, remove its cluster-config-file, and start it again.")
		} else if f.ID != "" {
			byID[f.ID] = i
		}
		if f.Loading {
			add("is still loading its data set", "Wait until it has loaded, or start it with an empty directory.")
		}
		if !f.Member && (f.Known > 1 || f.Keys > 0 || f.Slots > 0) {
			add(notEmpty(&f), "%s", notEmptyAdvice(&f))
		}
		if f.BusErr != "" {
			add(fmt.Sprintf("its bus port %d cannot be reached from here: %s", f.CPort, f.BusErr),
				"Open the port (client port + 10000 by default), or set cluster-port.")
		}
		key := f.Server
		if !joining { // versions may differ during a rolling upgrade
			key += " " + f.Version
		}
		versions[key] = append(versions[key], f.Addr)
	}
	if p, mixed := mixedVersions(versions); mixed {
		out = append(out, p)
	}
	for _, r := range reach {
		if onlyNewcomerCanProve(facts, reach, r) {
			r.Bus = "ok"
		}
		for _, port := range []struct{ what, got string }{{"client port", r.Client}, {"bus port", r.Bus}} {
			if port.got != "ok" {
				advice := "Every node must reach both ports of every other: check bind, firewalls and address translation."
				if strings.HasPrefix(port.got, "handshake failed") {
					advice = "All nodes need the same masterauth, cluster-bus-secret or tls-cluster setting; without any, set protected-mode no."
				}
				out = append(out, Problem{facts[r.From].Addr, fmt.Sprintf("cannot reach the %s of %s: %s", port.what, facts[r.To].Addr, port.got), advice})
			}
		}
	}
	return out
}

// onlyNewcomerCanProve reports whether r is a member's failure to prove a password to a new node that can join nevertheless. The new
// node dials, so a member needs only the password's hash, which is all that release 0.11.0 proves.
func onlyNewcomerCanProve(facts []Fact, reach []Reach, r Reach) bool {
	passwordRefused := strings.HasPrefix(r.Bus, "handshake failed") && strings.Contains(r.Bus, "masterauth")
	return passwordRefused && facts[r.From].Member && !facts[r.To].Member &&
		slices.ContainsFunc(reach, func(back Reach) bool { return back.From == r.To && back.Bus == "ok" })
}

// LockedOut are the nodes that could not log in at a primary. Only a cluster with replicas minds.
func LockedOut(facts []Fact) (out []Problem) {
	for _, f := range facts {
		if f.LockedOut {
			out = append(out, Problem{f.Addr, "has a requirepass but no masterauth: as a replica it could not authenticate to its primary",
				"Set masterauth to the cluster's password, with CONFIG SET and in its configuration."})
		}
	}
	return out
}

// notEmpty is redis-cli's reason in a node's own numbers.
func notEmpty(f *Fact) string {
	var why []string
	if f.Known > 1 {
		why = append(why, fmt.Sprintf("knows %d other nodes", f.Known-1))
	}
	if f.Slots > 0 {
		why = append(why, fmt.Sprintf("has %d slots assigned", f.Slots))
	}
	if f.Keys > 0 {
		why = append(why, fmt.Sprintf("holds %d keys", f.Keys))
	}
	return "is not empty: it " + strings.Join(why, " and ")
}

// notEmptyAdvice never suggests erasing the node, which may be the wrong one.
func notEmptyAdvice(f *Fact) string {
	switch {
	case f.Known > 1:
		return "It already belongs to a cluster: see sextant cluster status " + f.Addr + ". Choose a new node; sextant cluster add-node adds one to that cluster."
	case f.Keys > 0:
		return "Choose a node with an empty data directory. sextant cluster import can copy these keys into the cluster afterwards."
	}
	return "Choose another node. If this one is not in use, CLUSTER FLUSHSLOTS releases its slots."
}

// Witnesses are the nodes that cannot take part in a new cluster's layout, because they must not hold data.
func Witnesses(facts []Fact) (out []Problem) {
	for _, f := range facts {
		if f.Witness {
			out = append(out, Problem{f.Addr, "is a witness, which holds no data", "Leave it out, and add it afterwards with sextant cluster add-node."})
		}
	}
	return out
}

func mixedVersions(versions map[string][]string) (Problem, bool) {
	if len(versions) < 2 {
		return Problem{}, false
	}
	var all []string
	for v, addrs := range versions {
		all = append(all, strings.TrimSpace(v)+" ("+strings.Join(addrs, ", ")+")")
	}
	sort.Strings(all)
	return Problem{"all nodes", "do not run the same server: " + strings.Join(all, "; "),
		"A new cluster needs one version on all its nodes. Redis and Sextant nodes cannot share a cluster."}, true
}
