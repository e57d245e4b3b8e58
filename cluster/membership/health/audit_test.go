package health

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMembersWithDifferentAuditUsersAreReported(t *testing.T) {
	member := func(addr string, users ...string) Member {
		return Member{Addr: addr, Report: &Report{Audits: true, AuditUsers: DigestOfUsers(users)}}
	}
	earlierRelease := Member{Addr: "old", Report: &Report{Audits: true}}
	members := []Member{member("a", "alice", "bob"), member("b", "bob", "alice", "bob"), earlierRelease, {Addr: "down"}}
	require.Empty(t, partialAudit(members))
	findings := partialAudit(append(members, member("c")))
	require.Len(t, findings, 1)
	require.Contains(t, findings[0].Summary, "audit-users differs between a, b and c")
}
