package reconcile

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/stat"
)

// WasSharded reports whether the running change began with several shards. It takes no lock.
func (r *Reconciler) WasSharded() bool {
	c := r.cached.Load()
	return c != nil && c.plan.Record.WasSharded
}

// Fields returns the additions to CLUSTER INFO.
func (r *Reconciler) Fields() (fields []topology.Field) {
	p := r.plan()
	if p == nil {
		return nil
	}
	add := func(name, value string) {
		if value != "" { // it may quote another node's error
			fields = append(fields, topology.Field{Name: "cluster_shape_" + name, Value: strings.Join(strings.Fields(value), " ")})
		}
	}
	flag := map[bool]string{false: "0", true: "1"}
	add("version", strconv.FormatUint(p.Record.Version, 10))
	add("shards", strconv.Itoa(p.Spec.Shards))
	add("replicas", strconv.Itoa(p.Spec.Replicas))
	add("spares", strconv.Itoa(p.Spec.Spares))
	add("rate", strconv.FormatInt(p.Record.Rate, 10))
	add("state", string(p.State))
	add("next_step", p.Next)
	add("problem", p.Problem)
	add("replaced", strings.Join(p.Replaced, " "))
	add("retiring", strings.Join(p.Retiring, " "))
	add("drained", flag[p.Drained])
	if p.NoRoom {
		add("no_room", "1")
	}
	if p.Stopping {
		add("needed", flag[p.Needed])
		add("unfit", flag[p.Unfit])
	}
	if keys := p.Record.Dropped[r.deps.View().Self.String()]; keys > 0 {
		add("dropped_keys", strconv.FormatInt(keys, 10))
	}
	if p.Successor != nil {
		add("successor", p.Successor.ID.String())
	}
	return fields
}

// Findings reports a cluster that is not at its shape.
func (r *Reconciler) Findings() (findings []health.Finding) {
	p := r.plan()
	if p == nil {
		return nil
	}
	add := func(code string, severity health.Severity, summary, advice string) {
		findings = append(findings, health.Finding{Code: code, Severity: severity, Summary: summary, Advice: advice, ClusterWide: true})
	}
	if p.Problem != "" {
		add(health.ShapeDegraded.Code, health.Degraded, "the cluster does not have its shape: "+p.Problem, "")
		findings[0].Private = p.Record.Last.Error != "" // the refusal of a slot move can name a key
	}
	if p.Next != "" {
		add("shape-changing", health.Warning, fmt.Sprintf("next step towards shape version %d: %s", p.Record.Version, p.Next), "")
	}
	if p.Uneven {
		add("shape-uneven", health.Warning, "the shards have unequal numbers of slots, because moving more would evict keys",
			"Run sextant cluster rebalance, which says how much it will evict, or raise maxmemory and declare the shape again.")
	}
	if p.Record.Paused {
		add("shape-paused", health.Warning, "the nodes do not repair the shape while it is paused", "Run sextant cluster shape with --resume.")
	}
	if p.Record.Version > 0 && p.Record.Shards != p.Spec.Shards && p.Next == "" {
		add("shape-differs", health.Warning, fmt.Sprintf("the cluster has %d shards after a manual change, and %d are declared", p.Spec.Shards, p.Record.Shards),
			"Declare the intended shape with sextant cluster shape.")
	}
	return findings
}

// Register adds the metrics.
func (r *Reconciler) Register(s *stat.Section) {
	s.Labelled("cluster_shape", "The version, shards and replicas of the cluster's target shape.", stat.Gauge, "field", func(emit func(string, float64)) {
		if p := r.plan(); p != nil {
			emit("version", float64(p.Record.Version))
			emit("shards", float64(p.Spec.Shards))
			emit("replicas", float64(p.Spec.Replicas))
		}
	})
	s.Labelled("cluster_shape_state", "Always 1; the label is settled, changing, waiting or paused.", stat.Gauge, "state", func(emit func(string, float64)) {
		if p := r.plan(); p != nil {
			emit(string(p.State), 1)
		}
	})
}
