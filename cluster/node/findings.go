package node

import (
	"fmt"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/stat"
)

// reportFindings adds a component's findings to INFO health, and thereby to sextant cluster status and check, the console and the
// metrics. Any goroutine may call a source, which must not block. REQUIRES: the process does not serve yet.
func (f *front) reportFindings(sources ...func() []health.Finding) {
	f.findings = append(f.findings, sources...)
}

// healthReport returns what a tool would read from this process's INFO.
func (f *front) healthReport() *health.Report {
	return health.ParseReport(resp.ParseInfo(string(f.stats.Info(health.Sections...))))
}

// registerHealth adds INFO tls and INFO health. fields emits those that only a data node has.
func (f *front) registerHealth(fields func(emit func(name, value string))) {
	tls := f.stats.Section("tls", "TLS", stat.Default)
	secondsLeft := func(c tlsconf.Expiry) int64 { return max(c.NotAfter.Unix()-time.Now().Unix(), 0) }
	tls.Rows("the certificates in use", func(emit func(name, value string)) {
		for _, c := range f.tls.Expiries() {
			emit("tls_"+c.Role+"_cert_serial", c.Serial)
			emit("tls_"+c.Role+"_cert_expires_in_seconds", strconv.FormatInt(secondsLeft(c), 10))
		}
	})
	tls.Labelled("tls_cert_expires_in_seconds", "Time until the certificate expires; 0 once it has.", stat.Gauge, "role", func(emit func(string, float64)) {
		for _, c := range f.tls.Expiries() {
			emit(c.Role, float64(secondsLeft(c)))
		}
	})

	s := f.stats.Section("health", "Health", stat.Asked)
	s.Rows("input of the health model", fields)
	s.Rows("the findings of components", func(emit func(name, value string)) {
		count := 0
		for _, source := range f.findings {
			for _, finding := range source() {
				emit(health.FieldFinding+strconv.Itoa(count), finding.Encode())
				count++
			}
		}
	})
}

func (n *node) healthFields(emit func(name, value string)) {
	emit(health.FieldWriteError, n.writeError())
	emit(health.FieldLinkError, n.repl.LinkError())
	if limit := n.pacing.cgroup.Load(); limit > 0 && limit < process.SystemMemory() {
		emit(health.FieldMemoryLimit, strconv.FormatInt(limit, 10))
	}
	if n.audit != nil {
		emit(health.FieldAudit, "1")
		emit(health.FieldAuditUsers, health.DigestOfUsers(n.cfg.Now().AuditUsers))
	}
	n.mode.HealthFields(emit)
}

// writeError returns the error with which the node refuses writes for a lasting reason, or "".
func (n *node) writeError() string {
	switch a := n.shard.State().Admission; {
	case a.DiskError != "":
		return a.DiskError
	case n.disp.OutOfMemory():
		return string(resp.ErrOOM)
	case a.FewReplicas:
		return string(resp.ErrNoReplicas)
	}
	return ""
}

// primaryFindings describes the primaries that a Sentinel monitors.
func (s *sentinelNode) primaryFindings() (findings []health.Finding) {
	for _, p := range s.watcher.Summary().Primaries {
		if p.Status != "ok" {
			findings = append(findings, health.Finding{
				Code: "sentinel-primary-down", Severity: health.Down, ClusterWide: true,
				Summary: fmt.Sprintf("primary %s at %s:%d does not answer (%s)", p.Name, p.Host, p.Port, p.Status),
			})
		}
		if !p.CanFailOver {
			findings = append(findings, health.Finding{
				Code: "sentinel-no-quorum", Severity: health.Degraded, ClusterWide: true,
				Summary: "too few Sentinels are reachable for a failover of " + p.Name, Advice: "Start the missing Sentinels.",
			})
		}
	}
	return findings
}
