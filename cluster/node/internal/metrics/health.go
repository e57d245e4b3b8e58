package metrics

import (
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Health is the verdict of the health model on the node's own report and its view. Prometheus has the reports of the other nodes.
type Health struct {
	Own       func() *health.Report
	View      func() *topology.View // nil outside a cluster
	MinCopies func() int            // see health.FromView
}

func (h Health) collect(s sink) {
	own := h.Own()
	var verdict health.Verdict
	if h.View == nil {
		verdict = health.AssessStandalone("", "", own)
	} else {
		v := h.View()
		verdict = health.Assess(health.FromView(v, *own, h.MinCopies()))
		s.gauge("cluster_shard_number", "The node's shard, numbered from 1 by lowest slot; 0 if it has no slots.", float64(verdict.Members[v.Self.String()].Shard))
		if len(v.Voters) > 0 {
			collectTolerance(s, verdict.Tolerance)
		}
	}
	for _, state := range []health.State{health.StateHealthy, health.StateDegraded, health.StateDown} {
		s.flag("health_state", "1 for the state that this node's own report and view of the cluster imply.", state == verdict.State, "state", string(state))
	}
	counts := map[health.Kind]float64{}
	for _, kind := range health.Kinds {
		counts[kind] = 0
	}
	for _, f := range verdict.Findings {
		counts[f.Kind()]++
	}
	for kind, count := range counts {
		s.gauge("health_findings", "Findings by code and severity.", count, "code", kind.Code, "severity", string(kind.Severity))
	}
	const settingHelp = "Always 1; the labels give a setting that all nodes should share. The value of acl-users is a digest."
	for name, value := range own.Settings {
		s.gauge("setting_info", settingHelp, 1, "name", name, "value", value)
	}
	if own.UsersDigest != "" {
		s.gauge("setting_info", settingHelp, 1, "name", "acl-users", "value", own.UsersDigest)
	}
}

func collectTolerance(s sink, r tolerance.Report) {
	s.gauge("cluster_quorum_margin", "Reachable votes minus the votes needed; negative without a quorum.", float64(r.Quorum.Margin))
	for domain, verdicts := range map[string][]tolerance.Verdict{"node": r.Nodes, "host": r.Hosts, "zone": r.Zones} {
		if len(verdicts) > 0 {
			s.flag("cluster_survives_failure", "Whether an in-sync copy would serve every slot after the loss of any one node, host or zone.",
				tolerance.AllOK(verdicts), "domain", domain)
		}
	}
}
