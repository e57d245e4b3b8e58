package session

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
)

// zoneFindings reports a zone that holds too many votes once change, which may be nil, has edited the nodes of model.
func (o *Observation) zoneFindings(model *health.Cluster, change func([]tolerance.Node) []tolerance.Node) []health.Finding {
	if o.Status().Protocol < 2 { // Redis and a cluster that is still forming have no weighted voters
		return nil
	}
	c := model.Tolerance()
	c.VotesChanging = o.Vitals[Myself(o.Nodes).ID]["cluster_voters_settled"] == "0"
	if risk := tolerance.FindZoneRisk(c, change); risk != nil {
		return []health.Finding{health.ZoneFinding(risk, o.Entry.Addr)}
	}
	return nil
}

// WarnOfZoneRisk warns if the loss of one zone would stop the cluster once change has edited its nodes. newZones are the zones of the
// nodes that change adds.
func (p *Plan[R]) WarnOfZoneRisk(ctx context.Context, c *Cluster, change func([]tolerance.Node) []tolerance.Node, newZones ...string) {
	zones := slices.Clone(newZones)
	for i := range c.Nodes {
		zones = append(zones, c.Nodes[i].Zone)
	}
	if !tolerance.SpansZones(zones) {
		return
	}
	snapshot := *c
	snapshot.Seen = slices.Clone(c.Seen) // observeSnapshot notes errors there
	o, err := p.Session.observeSnapshot(ctx, &snapshot)
	if err != nil {
		return // the user may not run INFO
	}
	for _, f := range o.zoneFindings(new(o.Model()), change) {
		p.Warnf("after this command, %s. %s", f.Summary, f.Advice)
	}
}
