package health

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// FieldAudit is the field of INFO health that is 1 on a node with an audit log.
const FieldAudit = "health_audit"

// FieldAuditUsers is the field of INFO health that has the DigestOfUsers of audit-users.
const FieldAuditUsers = "health_audit_users"

// DigestOfUsers identifies a set of users. INFO must not name them, because the users may read it.
func DigestOfUsers(users []string) string {
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(users))), " ")))
	return hex.EncodeToString(sum[:8])
}

// AuditPartial is the kind of finding for a cluster in which only some members have an audit log, or in which their audit-users differ.
var AuditPartial = Kind{"audit-partial", Warning}

func partialAudit(members []Member) []Finding {
	if missing := missingAuditLogs(members); missing != nil {
		return missing
	}
	return differentAuditUsers(members)
}

func differentAuditUsers(members []Member) []Finding {
	byDigest := map[string][]string{}
	for _, m := range members {
		if m.Report != nil && m.Report.AuditUsers != "" {
			byDigest[m.Report.AuditUsers] = append(byDigest[m.Report.AuditUsers], m.Addr)
		}
	}
	if len(byDigest) < 2 {
		return nil
	}
	var groups []string
	for _, addrs := range byDigest {
		slices.Sort(addrs)
		groups = append(groups, strings.Join(addrs, ", "))
	}
	slices.Sort(groups)
	return []Finding{AuditPartial.Findingf("", "audit-users differs between %s, so some commands leave no record", strings.Join(groups, " and ")).
		advise("Give every member the same audit-users, and restart them one at a time.")}
}

func missingAuditLogs(members []Member) []Finding {
	var without []string
	some := false
	for _, m := range members {
		switch {
		case m.Report == nil:
		case m.Report.Audits:
			some = true
		default:
			without = append(without, m.Addr)
		}
	}
	if !some || without == nil {
		return nil
	}
	slices.Sort(without)
	return []Finding{AuditPartial.Findingf("", "only some members have an audit log; the clients of %s leave no record", strings.Join(without, ", ")).
		advise("Set audit-logfile on every member, and restart them one at a time.")}
}
