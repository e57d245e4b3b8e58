package config

// This file has the three directives whose defaults depend on other directives. An explicit value always wins.

// Explicit says which of them the configuration, the shared state or CONFIG SET has set.
type Explicit struct{ AppendOnly, Consistency, ReplicaReads bool }

// IsCache reports whether a node has neither save points nor an AOF.
func IsCache(v *Values) bool { return len(v.Save) == 0 && !v.AppendOnly }

// derived gives d a default that derive computes. A value that is not explicit stays out of a rewritten file.
func derived(d *directive, explicit func(*Values) *bool, derive func(*Values)) *directive {
	parse, initial := d.set, d.initial
	d.explicit = explicit
	d.initial = func(v *Values) {
		initial(v)
		*explicit(v) = false
	}
	d.set = func(v *Values, words []string, in setting) error {
		if in.shared && words[0] == "" { // see Config.Value
			*explicit(v) = false
			derive(v)
			return nil
		}
		*explicit(v) = true
		return parse(v, words, in)
	}
	d.lines = func(v *Values) ([]string, bool) {
		if !*explicit(v) {
			return nil, false
		}
		return []string{d.get(v)}, true
	}
	return d
}

// deriveAppendOnly never turns an AOF off, because that could cost data.
func deriveAppendOnly(v *Values) {
	if !v.Explicit.AppendOnly {
		v.AppendOnly = v.AppendOnly || len(v.Save) > 0
	}
}

func deriveConsistency(v *Values) {
	if !v.Explicit.Consistency {
		v.ClusterConsistency = ConsistencyAsync
		if v.ClusterEnabled && !IsCache(v) {
			v.ClusterConsistency = ConsistencyStrict
		}
	}
}

// deriveReplicaReads also runs after CONFIG SET, so that a restart with the rewritten file has the same value.
func deriveReplicaReads(v *Values) {
	if !v.Explicit.ReplicaReads {
		v.ClusterStrictReplicaReads = ReplicaReadsStale
		if v.Explicit.Consistency && v.ClusterConsistency == ConsistencyStrict {
			v.ClusterStrictReplicaReads = ReplicaReadsNo
		}
	}
}

// DeriveDefaults computes the defaults for a start. wroteAOF says that the server was writing an AOF when it last ran. Load assumes
// that it was not.
func DeriveDefaults(v *Values, wroteAOF bool) {
	if !v.Explicit.AppendOnly {
		v.AppendOnly = wroteAOF
	}
	deriveAppendOnly(v)
	deriveConsistency(v)
	deriveReplicaReads(v)
}

// AppendOnlyReason says why a start has its value of appendonly.
func AppendOnlyReason(v *Values) string {
	switch {
	case v.Explicit.AppendOnly:
		return "as configured"
	case len(v.Save) > 0:
		return "the default with save points"
	case v.AppendOnly:
		return "because the last run wrote an AOF; set appendonly no to turn it off"
	}
	return "the default without save points"
}

// ConsistencyReason says why a cluster node's start has its value of cluster-consistency.
func ConsistencyReason(v *Values) string {
	switch {
	case v.Explicit.Consistency:
		return "as configured"
	case IsCache(v):
		return "the default for a cache, which has neither save points nor an AOF"
	}
	return "the default with save points or an AOF"
}
