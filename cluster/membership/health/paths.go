package health

import "strings"

// brokenPaths names the running members that m cannot reach. A member that is down has its own finding.
func (c *Cluster) brokenPaths(m *Member) (findings []Finding) {
	r := m.report()
	var primaries, others []string
	for _, id := range r.CannotReach {
		switch peer := c.find(id); {
		case peer == nil || peer.Failed || peer.Unreachable != "":
		case r.Endpoint && !peer.Slots.Empty():
			primaries = append(primaries, peer.Addr)
		default:
			others = append(others, peer.Addr)
		}
	}
	const advice = "Check the routes, firewall rules and MTU between these nodes, for the client port and the bus port. " +
		"If a certificate or a login is refused, the first node's log has the error."
	if len(primaries) > 0 {
		findings = append(findings, EndpointCutOff.Findingf(m.ID, "%s cannot reach %s, whose keys its endpoint needs", m.Addr, strings.Join(primaries, ", ")).advise(advice))
	}
	if len(others) > 0 {
		findings = append(findings, PeerUnreachable.Findingf(m.ID, "%s cannot reach %s", m.Addr, strings.Join(others, ", ")).advise(advice))
	}
	return findings
}
