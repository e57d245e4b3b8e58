package health

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// ExpiryNotice is how long before its expiry a certificate causes a warning.
const ExpiryNotice = 14 * 24 * time.Hour

// Membership returns the findings that follow from the cluster's failure detector.
func Membership(members []Member) (findings []Finding) {
	replicas := map[string]int{}
	for i := range members {
		switch m := &members[i]; {
		case m.Failed && !m.Slots.Empty():
			findings = append(findings, NodeFailed.Findingf(m.ID, "%s (%s) has failed and no replica has replaced it: slots %s are unavailable",
				m.Addr, m.ID, m.Slots.Brief()))
		case m.Failed:
			findings = append(findings, NodeFailed.Findingf(m.ID, "%s (%s) has failed", m.Addr, m.ID))
		case m.Suspected:
			findings = append(findings, NodeSuspected.Findingf(m.ID, "%s (%s) is suspected to have failed", m.Addr, m.ID))
		case m.Replica:
			replicas[m.Primary]++
		}
	}
	for i := range members {
		if m := &members[i]; !m.Slots.Empty() && !m.Failed && replicas[m.ID] == 0 {
			findings = append(findings, NoReplica.Findingf(m.ID, "%s has no working replica: it holds the only copy of slots %s", m.Addr, m.Slots.Brief()))
		}
	}
	return findings
}

// UnreachableFinding describes a member that the collector could not reach.
func (m *Member) UnreachableFinding() Finding {
	return NodeUnreachable.Findingf(m.ID, "%s is unreachable: %s", m.Addr, m.Unreachable)
}

// maxProtectedPercent is the share of maxmemory that the data outside the cache databases may take without a warning.
const maxProtectedPercent = 80

// Serving returns the reasons for which a member refuses requests or does not persist its data.
func (m *Member) Serving() (findings []Finding) {
	r, primary := m.report(), !m.Slots.Empty()
	switch {
	case r.ClusterDown != "":
		kind := NodeCutOff
		if primary {
			kind = ClusterDown
		}
		findings = append(findings, kind.Findingf(m.ID, "%s reports the cluster as down: %s", m.Addr, r.ClusterDown))
	case r.NotServing != "" && primary:
		findings = append(findings, NotServing.Findingf(m.ID, "%s is not serving its slots: %s", m.Addr, r.NotServing))
	case r.Loading && !r.Syncing:
		findings = append(findings, NodeLoading.Findingf(m.ID, "%s is loading its data set", m.Addr))
	}
	if r.Wait != "" {
		findings = append(findings, ElectionWaiting.Findingf(m.ID, "%s does not take over its shard, %s", m.Addr, r.Wait))
	}
	if r.OpenSlots > 0 {
		findings = append(findings, SlotsOpen.Findingf(m.ID, "%s has %d slots open for a key-by-key migration", m.Addr, r.OpenSlots))
	}
	refusal := func(k Kind) Finding { return k.Findingf(m.ID, "%s refuses writes: %s", m.Addr, r.WriteError) }
	code, _, _ := strings.Cut(r.WriteError, " ")
	switch {
	case primary && code == "MISCONF":
		return append(findings, refusal(RefusesMisconf).advise("Free or repair the disk of %s, or send CLUSTER FAILOVER to one of its replicas.", m.Addr))
	case primary && code == "OOM":
		findings = append(findings, refusal(RefusesOOM).advise("Raise maxmemory on %s and its replicas, or move some of its slots to another shard.", m.Addr))
	case primary && code == "NOREPLICAS":
		findings = append(findings, refusal(RefusesNoReplicas).advise("Start or add a replica of %s.", m.Addr))
	}
	if primary && r.MaxMemory > 0 && r.ProtectedMemory > r.MaxMemory/100*maxProtectedPercent {
		findings = append(findings, ProtectedDataHigh.Findingf(m.ID, "the data outside the cache databases takes about %s on %s, over %d%% of its maxmemory of %s",
			megabytes(r.ProtectedMemory), m.Addr, maxProtectedPercent, megabytes(r.MaxMemory)).
			advise("Writes fail once the caches are empty. Look for a growing queue, raise maxmemory on %s and its replicas, or add a shard. "+
				"The estimate can miss a very large cache key; redis-cli --bigkeys finds one.", m.Addr))
	}
	if why := r.persistError(); why != "" {
		findings = append(findings, PersistenceFailing.Findingf(m.ID, "%s cannot persist its data: %s", m.Addr, why).advise("Free or repair the disk of %s.", m.Addr))
	}
	return findings
}

func (r *Report) misconf() bool { return strings.HasPrefix(r.WriteError, "MISCONF") }

func (r *Report) persistError() string {
	if r.misconf() {
		return r.WriteError
	}
	return r.SaveError
}

// LoginRefused reports whether a replica's link is down because its primary refuses its credentials or their permissions.
func (r *Report) LoginRefused() bool {
	for _, sign := range []string{"NOAUTH", "NOPERM", "Unable to AUTH"} {
		if r.LinkDown && strings.Contains(r.LinkError, sign) {
			return true
		}
	}
	return false
}

// replication judges a replica's link. primary may be nil.
func (m *Member) replication(primary *Member, shardHasSlots bool) []Finding {
	r, condition := m.report(), m.condition(shardHasSlots)
	var f Finding
	switch {
	case m.Replica && r.Diverged:
		return []Finding{ReplicaDiverged.Findingf(m.ID, "%s failed to apply a command of its primary, so its copy differs", m.Addr).
			advise("Read the log of %s. It repairs its copy with a full sync.", m.Addr)}
	case condition == Syncing && r.NeverUp:
		return []Finding{ReplicaSyncing.Findingf(m.ID, "%s is not in sync with its primary: it has never synchronized since it started", m.Addr).
			advise("Wait for the full sync of %s. INFO replication shows its progress.", m.Addr)}
	case condition == Syncing:
		return []Finding{ReplicaSyncing.Findingf(m.ID, "%s is not in sync with its primary", m.Addr).
			advise("Wait for %s to catch up. INFO replication shows its progress.", m.Addr)}
	case condition != LinkDown:
		return nil
	case r.NeverUp:
		f = ReplicaNeverSynced.Findingf(m.ID, "%s is not connected to its primary, and has never synchronized since it started", m.Addr)
	default:
		f = ReplicaLinkDown.Findingf(m.ID, "%s is not connected to its primary", m.Addr)
	}
	if primary != nil && !primary.up() { // the primary has a finding of its own
		return []Finding{f}
	}
	if r.LinkError != "" {
		f.Summary += ": " + r.LinkError
	}
	if r.LoginRefused() {
		return []Finding{f.advise("Set masterauth, and masteruser if needed, on %s to credentials that may replicate from its primary.", m.Addr)}
	}
	return []Finding{f.advise("Check that %s reaches its primary's client port. Its log has the error.", m.Addr)}
}

// shortage returns a replica's limit and the size of its shard if the shard does not fit. primary may be nil.
func (m *Member) shortage(primary *Member) (limit string, size int64) {
	r := m.report()
	size = r.UsedMemory
	// A full shard hovers around maxmemory on every copy. The margin keeps that from counting as a shortage.
	margin := r.MaxMemory / 10
	if primary != nil && primary.Report != nil {
		size = primary.Report.UsedMemory
		if most := primary.Report.MaxMemory; most == 0 || most > r.MaxMemory {
			margin = 0
		}
	}
	switch {
	case !m.Replica:
	case r.MemoryLimit > 0 && size > r.MemoryLimit:
		return "its host or container has " + megabytes(r.MemoryLimit), size
	case r.MaxMemory > 0 && size > r.MaxMemory+margin:
		return "its maxmemory is " + megabytes(r.MaxMemory), size
	}
	return "", 0
}

func (m *Member) capacity(primary *Member) []Finding {
	limit, size := m.shortage(primary)
	if limit == "" {
		return nil
	}
	return []Finding{ReplicaTooSmall.Findingf(m.ID, "replica %s could not hold its shard after a failover: the shard uses %s, and %s", m.Addr, megabytes(size), limit).
		advise("Give %s as much memory and the same maxmemory as its primary.", m.Addr)}
}

// unfitToLead reports whether a replica would refuse writes after its promotion, although its primary accepts them.
func (m *Member) unfitToLead(primary *Member) bool {
	r := m.report()
	evictsEnough := strings.HasPrefix(r.Settings["maxmemory-policy"], "allkeys")
	if r.Settings["maxmemory-cache-databases"] != "" {
		evictsEnough = r.ProtectedMemory < r.MaxMemory
	}
	if limit, _ := m.shortage(primary); limit != "" && !evictsEnough {
		return primary == nil || primary.report().WriteError == ""
	}
	return r.misconf()
}

func megabytes(bytes int64) string { return fmt.Sprintf("%.1f MB", float64(bytes)/1e6) }

func (m *Member) certificates() (findings []Finding) {
	const renew = "Replace the certificate files, then load them with CONFIG SET tls-cert-file."
	for _, c := range m.report().Certificates {
		switch {
		case c.ExpiresIn <= 0:
			findings = append(findings, CertificateExpired.Findingf(m.ID, "the TLS %s certificate of %s has expired", c.Role, m.Addr).advise(renew))
		case c.ExpiresIn < ExpiryNotice:
			left := fmt.Sprintf("%.0f days", c.ExpiresIn.Hours()/24)
			if c.ExpiresIn < 48*time.Hour {
				left = fmt.Sprintf("%.1f hours", c.ExpiresIn.Hours())
			}
			findings = append(findings, CertificateExpiring.Findingf(m.ID, "the TLS %s certificate of %s expires in %s", c.Role, m.Addr, left).advise(renew))
		}
	}
	return findings
}

func (m *Member) published() (findings []Finding) {
	for _, f := range m.report().Published {
		f.Severity = cmp.Or(f.Severity, Warning)
		if !f.ClusterWide {
			f.Node, f.Summary = m.ID, m.Addr+": "+f.Summary
		}
		findings = append(findings, f)
	}
	return findings
}
