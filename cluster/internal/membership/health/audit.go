package health

import (
	"slices"
	"strings"
)

// FieldAudit is the field of INFO health that is 1 on a node with an audit log.
const FieldAudit = "health_audit"

// AuditPartial is the kind of finding for a cluster in which only some members have an audit log.
var AuditPartial = Kind{"audit-partial", Warning}

func partialAudit(members []Member) []Finding {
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
