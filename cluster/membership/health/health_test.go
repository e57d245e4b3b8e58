package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/tolerance"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// sixNodes returns primaries p0 to p2, the last with the lowest slots, and their replicas r0 to r2. info overrides a node's INFO
// fields, as "name=value;...".
func sixNodes(info map[string]string) (c Cluster) {
	for i, slots := range []slot.Range{{First: 200, Last: 16383}, {First: 100, Last: 199}, {First: 0, Last: 99}} {
		primary := Member{ID: fmt.Sprint("p", i), Slots: slot.SetOf(slots), Votes: 2}
		for _, m := range []Member{primary, {ID: fmt.Sprint("r", i), Replica: true, Primary: primary.ID, Votes: 1}} {
			fields := map[string]string{"used_memory": "1000000", "maxmemory": "2000000", "maxmemory-policy": "noeviction", FieldUsers: "a"}
			maps.Copy(fields, resp.ParseInfo(strings.NewReplacer(";", "\n", "=", ":").Replace(info[m.ID])))
			m.Addr, m.InSync, m.MinCopies, m.Report = m.ID+":1", true, 1, ParseReport(fields)
			c.Members = append(c.Members, m)
		}
	}
	return c
}

func TestAssess(t *testing.T) {
	type info = map[string]string
	const cert = "tls_server_cert_serial=1;tls_server_cert_expires_in_seconds="
	const evicting = "maxmemory-policy=allkeys-lru;used_memory=2000100"
	shared := FieldFinding + "0=" + Finding{Code: "x", Severity: Down, Summary: "a shard is lost", ClusterWide: true}.Encode()
	for name, c := range map[string]struct {
		info  info
		state State
		codes []string
		text  string
	}{
		"healthy":           {nil, StateHealthy, nil, ""},
		"OOM":               {info{"p1": FieldWriteError + "=OOM full"}, StateDown, []string{RefusesOOM.Code}, "p1:1 refuses writes: OOM full Raise maxmemory"},
		"OOM on Redis":      {info{"p1": "used_memory=2000001;maxmemory_policy=noeviction"}, StateDown, []string{RefusesOOM.Code}, ""},
		"full with caches":  {info{"p1": "used_memory=2000001;maxmemory_policy=noeviction;mem_cache_databases=400001;mem_protected=1600000"}, StateHealthy, nil, ""},
		"protected data":    {info{"p1": "mem_protected=1700000", "r1": "mem_protected=1700000"}, StateHealthy, []string{ProtectedDataHigh.Code}, "1.7 MB on p1:1, over 80%"},
		"MISCONF":           {info{"p1": FieldWriteError + "=MISCONF disk"}, StateDown, []string{RefusesMisconf.Code}, "CLUSTER FAILOVER"},
		"MISCONF, replica":  {info{"r1": FieldWriteError + "=MISCONF disk"}, StateHealthy, []string{PersistenceFailing.Code}, ""},
		"NOREPLICAS":        {info{"p1": FieldWriteError + "=NOREPLICAS few"}, StateDown, []string{RefusesNoReplicas.Code}, ""},
		"small maxmemory":   {info{"r0": "maxmemory=990000"}, StateDegraded, []string{ReplicaTooSmall.Code, SettingsDiffer.Code}, "its maxmemory is 1.0 MB"},
		"small container":   {info{"r0": FieldMemoryLimit + "=500000"}, StateDegraded, []string{ReplicaTooSmall.Code}, "container has 0.5 MB"},
		"shards of 2 sizes": {info{"p0": "maxmemory=9000000", "r0": "maxmemory=9000000"}, StateHealthy, nil, ""},
		"full cache":        {info{"p0": evicting, "r0": evicting}, StateHealthy, []string{SettingsDiffer.Code}, `"allkeys-lru" on p0:1, r0:1; "noeviction" on p1:1, p2:1, r1:1 and 1 more`},
		"users":             {info{"r2": FieldUsers + "=b"}, StateHealthy, []string{UsersDiffer.Code}, "variant 1 on r2:1;"},
		"never synchronized": {info{"r0": "master_link_status=down;master_link_down_since_seconds=-1;" + FieldLinkError + "=-NOAUTH"},
			StateDegraded, []string{ReplicaNeverSynced.Code}, "-NOAUTH Set masterauth"},
		"first sync is due": {info{"r0": "master_link_status=down;master_link_down_since_seconds=-1;" + FieldLinkError + "="},
			StateDegraded, []string{ReplicaSyncing.Code}, "Wait for the full sync"},
		"link down":      {info{"r0": "master_link_status=down;master_link_down_since_seconds=3"}, StateDegraded, []string{ReplicaLinkDown.Code}, ""},
		"full sync":      {info{"r0": "master_link_status=down;master_sync_in_progress=1;loading=1"}, StateDegraded, []string{ReplicaSyncing.Code}, ""},
		"diverged":       {info{"r0": "slave_diverged=1"}, StateDegraded, []string{ReplicaDiverged.Code}, ""},
		"valid":          {info{"p0": cert + "250000000000"}, StateHealthy, nil, ""},
		"expiring":       {info{"p0": cert + "259200"}, StateHealthy, []string{CertificateExpiring.Code}, "expires in 3 days"},
		"expired":        {info{"p0": cert + "0"}, StateDegraded, []string{CertificateExpired.Code}, ""},
		"Valkey, no TLS": {info{"p0": "tls_server_cert_serial=none;tls_server_cert_expires_in_seconds=0"}, StateHealthy, nil, ""},
		"published":      {info{"p0": FieldFinding + "0=" + Finding{Code: "x", Severity: "later", Summary: "hm"}.Encode()}, StateHealthy, []string{"x"}, "p0:1: hm"},
		"cut off":        {info{"r0": FieldEndpoint + "=1;" + FieldCannotReach + "=p1,r2,gone"}, StateDegraded, []string{EndpointCutOff.Code, PeerUnreachable.Code}, "r0:1 cannot reach p1:1, whose"},
		"no endpoint":    {info{"r0": FieldCannotReach + "=p1"}, StateHealthy, []string{PeerUnreachable.Code}, "r0:1 cannot reach p1:1"},
		"cluster-wide":   {info{"p0": shared, "r1": shared}, StateDown, []string{"x"}, "a shard is lost"},
	} {
		v := Assess(sixNodes(c.info))
		var codes, texts []string
		for _, f := range v.Findings {
			codes, texts = append(codes, f.Code), append(texts, f.Summary, f.Advice)
		}
		assert.Equal(t, c.state, v.State, name)
		assert.Equal(t, c.codes, codes, name)
		assert.Contains(t, strings.Join(texts, " "), c.text, name)
	}
}

func TestShardsAreNumberedByLowestSlot(t *testing.T) {
	v := Assess(sixNodes(map[string]string{"p0": FieldWriteError + "=OOM"}))
	assert.Equal(t, MemberVerdict{3, NoWrites}, v.Members["p0"])
	assert.Equal(t, MemberVerdict{1, OK}, v.Members["r2"])
}

func TestSmallReplicaDoesNotCountForFailover(t *testing.T) {
	assert.True(t, tolerance.AllOK(Assess(sixNodes(nil)).Tolerance.Nodes))
	v := Assess(sixNodes(map[string]string{"r0": "maxmemory=500000"}))
	assert.Equal(t, "no replica can replace p0:1", v.Tolerance.Nodes[0].Reason)
}

func TestDifferingCompressionNamesItsConsequence(t *testing.T) {
	c := sixNodes(nil)
	for i := range c.Members {
		c.Members[i].Report.Settings = map[string]string{"value-compression": "yes"}
	}
	c.Members[1].Report.Settings["value-compression"] = "no"
	findings := Assess(c).Findings
	require.Len(t, findings, 1)
	assert.Equal(t, Warning, findings[0].Severity)
	assert.Contains(t, findings[0].Summary, "once promoted evicts most of its keys")
}

func TestUsersAreComparedWithoutRevealingPasswords(t *testing.T) {
	c := sixNodes(nil)
	for i := range c.Members {
		c.Members[i].Report.Users = ParseUsers([]string{"user app on #aa #bb +@all", "user ops on #cc +@all"})
	}
	c.Members[0].Report.Users = ParseUsers([]string{"user app on sanitize-payload #bb #aa +@all", "user ops on #cc +@all"})
	require.Empty(t, Assess(c).Findings)
	c.Members[1].Report.Users = ParseUsers([]string{"user app on #aa #dd +@all"})
	findings := Assess(c).Findings
	require.Len(t, findings, 2)
	assert.Equal(t, `ACL user "app" differs between nodes: variant 1 on r0:1; variant 2 on p0:1, p1:1, p2:1 and 2 more`, findings[0].Summary)
	assert.Contains(t, findings[1].Summary, `"ops" differs between nodes: missing on r0:1`)

	digest := func(line string) string { return DigestUsers(ParseUsers([]string{line})) }
	assert.Equal(t, digest("user a on #aa +get"), digest("user a on #bb +get"))
	assert.NotEqual(t, digest("user a on #aa +get"), digest("user a on #aa #bb +get"))
	assert.NotEqual(t, digest("user a on #aa +get"), digest("user a on #aa +set"))
}

func TestViewNamesAMemberWithAnOutdatedRelease(t *testing.T) {
	v := &topology.View{Nodes: []topology.Node{{ID: bus.NodeID{1}, IP: "10.0.0.1", Port: 1, Outdated: true}}}
	findings := Assess(FromView(v, Report{}, 1)).Findings
	i := slices.IndexFunc(findings, func(f Finding) bool { return f.Kind() == UpgradeNeeded })
	require.NotEqual(t, -1, i)
	assert.Contains(t, findings[i].Summary, "node 10.0.0.1:1 runs a release before 0.10.0; upgrade it to")
}

func TestViewCountsForgottenVoters(t *testing.T) {
	a, b, forgotten := bus.NodeID{1}, bus.NodeID{2}, bus.NodeID{3}
	r := Assess(FromView(&topology.View{Protocol: 2, Voters: []bus.NodeID{a, b, forgotten}, VoterWeights: []int{1, 1, 1}, Nodes: []topology.Node{
		{ID: a, Port: 1, Ranges: []slot.Range{{First: 0, Last: 16383}}, InSync: true}, {ID: b, Port: 2, Role: topology.RoleReplica, Primary: a, InSync: true},
	}}, Report{}, 1)).Tolerance
	assert.Equal(t, tolerance.Quorum{Total: 3, Live: 2, Needed: 2}, r.Quorum)
	assert.False(t, r.Nodes[0].OK || r.Nodes[1].OK)
	assert.True(t, tolerance.AllOK(r.Stop))
}
