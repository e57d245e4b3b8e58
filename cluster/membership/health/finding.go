// Package health decides whether a cluster is healthy. sextant cluster status and check, the console and the metrics all call
// Assess, and differ only in how many members' reports they can collect. The package is pure: it must not know how its input was
// collected.
//
// A condition that follows from INFO fields, or from comparing members, is a rule in this package. A component that knows its own
// condition publishes a Finding through its node's reportFindings instead.
package health

import "fmt"

// State is the verdict on a cluster or a standalone node.
type State string

// The states, from best to worst.
const (
	StateHealthy  State = "healthy"  // there are at most warnings
	StateDegraded State = "degraded" // all slots are served, but a member needs repair
	StateDown     State = "down"     // some slots refuse reads or writes
)

// Severity is the effect of a finding on the State.
type Severity string

// The severities, from least to most severe.
const (
	Warning  Severity = "warning"
	Degraded Severity = "degraded"
	Down     Severity = "down"
)

// rank orders severities. One that only a later release knows counts as a warning.
func (s Severity) rank() int {
	switch s {
	case Down:
		return 2
	case Degraded:
		return 1
	}
	return 0
}

// Finding is one condition that an operator should know about.
type Finding struct {
	Code     string   `json:"code"` // stable, in kebab-case; a metric label
	Severity Severity `json:"severity"`
	Node     string   `json:"node,omitempty"` // the id of the member concerned; set by Assess
	Summary  string   `json:"summary"`
	Advice   string   `json:"advice,omitempty"` // the operator's next step
	// ClusterWide marks a published finding that is not about the node that reports it. Assess lists it once, and does not
	// prefix the summary with that node's address.
	ClusterWide bool `json:"cluster_wide,omitempty"`
	// Private marks a published finding whose text can quote a key, a value or an argument. The console shows it only after a login.
	Private bool `json:"private,omitempty"`
}

// IsProblem reports whether f makes the state worse than healthy.
func (f Finding) IsProblem() bool { return f.Severity.rank() > 0 }

// Kind is the code and severity of a rule's findings.
type Kind struct {
	Code     string
	Severity Severity
}

// The kinds of findings that the rules produce.
var (
	SlotsUnavailable    = Kind{"slots-unavailable", Down}
	ClusterDown         = Kind{"cluster-down", Down}
	NotServing          = Kind{"not-serving", Down}
	RefusesOOM          = Kind{"writes-refused-oom", Down}
	RefusesMisconf      = Kind{"writes-refused-misconf", Down}
	RefusesNoReplicas   = Kind{"writes-refused-noreplicas", Down}
	ElectionWaiting     = Kind{"election-waiting", Degraded} // SlotsUnavailable accompanies it if the shard has slots
	SlotsOpen           = Kind{"slots-open", Degraded}
	NodeUnreachable     = Kind{"node-unreachable", Degraded}
	NodeFailed          = Kind{"node-failed", Degraded}
	NodeLoading         = Kind{"node-loading", Degraded}
	NodeCutOff          = Kind{"node-cut-off", Degraded}
	EndpointCutOff      = Kind{"endpoint-cut-off", Degraded}
	ReplicaNeverSynced  = Kind{"replica-never-synchronized", Degraded}
	ReplicaLinkDown     = Kind{"replica-link-down", Degraded}
	ReplicaSyncing      = Kind{"replica-not-in-sync", Degraded}
	ReplicasBehind      = Kind{"replicas-behind", Degraded}
	ReplicaDiverged     = Kind{"replica-diverged", Degraded}
	ReplicaTooSmall     = Kind{"replica-too-small", Degraded}
	CertificateExpired  = Kind{"certificate-expired", Degraded}
	CertificateExpiring = Kind{"certificate-expiring", Warning}
	NodeSuspected       = Kind{"node-suspected", Warning}
	PeerUnreachable     = Kind{"peer-unreachable", Warning}
	NoReplica           = Kind{"no-replica", Warning}
	PersistenceFailing  = Kind{"persistence-failing", Warning}
	ProtectedDataHigh   = Kind{"protected-data-high", Warning}
	SettingsDiffer      = Kind{"settings-differ", Warning}
	ArchiveLag          = Kind{"archive-lag", Warning}
	ArchiverFailing     = Kind{"archiver-failing", Warning}
	StandbyLag          = Kind{"standby-lag", Warning}
	StandbySettings     = Kind{"standby-settings-differ", Warning}
	ClusterDemoted      = Kind{"cluster-demoted", Warning}
	ClockSkew           = Kind{"clock-skew", Warning}
	UpgradeNeeded       = Kind{"upgrade-needed", Warning}
	UsersDiffer         = Kind{"users-differ", Warning}
)

// The kinds of findings that need the views of several members, which only the cluster tools collect.
var (
	QuorumLost      = Kind{"quorum-lost", Down}
	SlotsUncovered  = Kind{"slots-uncovered", Down}
	ViewsDiffer     = Kind{"views-differ", Degraded}
	MigrationOpen   = Kind{"migration-open", Degraded}
	VotersMissing   = Kind{"voters-missing", Warning}
	ZoneHoldsQuorum = Kind{"zone-holds-quorum", Warning}
	NodeInHandshake = Kind{"node-in-handshake", Warning}
	ObserverLimited = Kind{"observer-limited", Warning}
)

// ShapeDegraded is published by the members of a self-forming cluster that lacks replicas or shards, or could separate copies better.
var ShapeDegraded = Kind{"shape-degraded", Degraded}

// DataDamaged is published by a node that could not load its files, and waits for a copy from its shard.
var DataDamaged = Kind{"data-damaged", Degraded}

// WritesWithoutFsync is published by a node that has coordinated a write that may move a value across shards.
var WritesWithoutFsync = Kind{"cross-shard-writes-without-fsync", Warning}

// DiskStalled is published by a node that has waited for its disk for a node timeout.
var DiskStalled = Kind{"disk-stalled", Degraded}

// RepairAdvice is the next step for a node that publishes DataDamaged.
const RepairAdvice = "It waits for a copy from its shard. If no other node has one, stop it, run sextant check-aof on its append-only " +
	"directory, repair that with --fix, and start it again. Its log names the damaged file."

// Kinds lists the kinds that the rules produce.
var Kinds = []Kind{
	SlotsUnavailable, ClusterDown, NotServing, RefusesOOM, RefusesMisconf, RefusesNoReplicas, SlotsOpen, NodeUnreachable, NodeFailed,
	NodeLoading, NodeCutOff, ReplicaNeverSynced, ReplicaLinkDown, ReplicaSyncing, ReplicaDiverged, ReplicaTooSmall, CertificateExpired,
	CertificateExpiring, NodeSuspected, NoReplica, PersistenceFailing, SettingsDiffer, UsersDiffer, ElectionWaiting, ShapeDegraded,
	ArchiveLag, ArchiverFailing, ClockSkew, StandbyLag, StandbySettings, ClusterDemoted, ReplicasBehind, EndpointCutOff, PeerUnreachable,
	DiskStalled, ProtectedDataHigh, UpgradeNeeded,
}

// explainedByWait are the kinds whose advice does not apply in a shard with an ElectionWaiting finding, which has the ways out.
var explainedByWait = []Kind{ReplicaNeverSynced, ReplicaLinkDown, ReplicaSyncing, ReplicaDiverged, {"formation-waiting", Degraded}}

// Kind returns the code and severity of f.
func (f Finding) Kind() Kind { return Kind{f.Code, f.Severity} }

// Findingf returns a finding of this kind about the member with the given id, or about the cluster if that is "".
func (k Kind) Findingf(node, format string, args ...any) Finding {
	return Finding{Code: k.Code, Severity: k.Severity, Node: node, Summary: fmt.Sprintf(format, args...)}
}

func (f Finding) advise(format string, args ...any) Finding {
	f.Advice = fmt.Sprintf(format, args...)
	return f
}
