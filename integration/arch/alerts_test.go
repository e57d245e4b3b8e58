package arch

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// alertedByMetric names the alert that detects the condition of a warning from other metrics.
var alertedByMetric = map[string]string{
	"archive-lag":         "SextantArchiveLagging",
	"archiver-failing":    "SextantArchiveLagging",
	"no-replica":          "SextantNoFailureTolerance",
	"persistence-failing": "SextantPersistenceFailing",
	"protected-data-high": "SextantProtectedDataHigh",
	"settings-differ":     "SextantSettingsDiffer",
	"standby-lag":         "SextantStandbyLag",
	"users-differ":        "SextantSettingsDiffer",
}

const (
	onlyInTools = "only the cluster tools produce it, so no metric has it"
	advisory    = "it describes a configuration or a workload that may be intended"
	progress    = "it reports work in progress"
)

// notAlerted gives the reason why a warning has no alert.
var notAlerted = map[string]string{
	"audit-partial":                    onlyInTools,
	"bus-password-missing":             advisory,
	"cross-shard-writes-without-aof":   advisory,
	"cross-shard-writes-without-fsync": advisory,
	"formation-":                       "a node that stays in such a state is not ready, which fires SextantNodeNotReady",
	"node-in-handshake":                onlyInTools,
	"node-suspected":                   "it ends within seconds, or becomes a failure that fires SextantNodeFailed",
	"observer-limited":                 onlyInTools,
	"upgrade-needed":                   "a node that reports it counts the old member as failed, which fires SextantNodeFailed",
	"peer-unreachable":                 "both nodes serve; it becomes endpoint-cut-off when clients are affected",
	"reload-failed":                    "the node keeps the old file's contents, and a certificate that runs out has its own alert",
	"script-needs-one-shard":           advisory,
	"script-copies-values":             advisory,
	"search-index-building":            progress,
	"shape-changing":                   progress,
	"shape-differs":                    advisory,
	"shape-paused":                     advisory,
	"shape-uneven":                     advisory,
	"standby-settings-differ":          advisory,
	"voters-missing":                   onlyInTools,
	"zone-holds-quorum":                onlyInTools,
}

// warningPattern matches the code, or its constant prefix, in the forms that declare a finding of the severity Warning.
var warningPattern = regexp.MustCompile(`"([a-z]+-[a-z-]*)"(?: \+ [\w.()]+)?,\s+(?:Severity: +)?(?:health\.)?Warning\b`)

func warningCodes(t *testing.T) (codes []string) {
	_, all := load(t)
	for dir, source := range all {
		for name := range source.files {
			text, err := os.ReadFile(filepath.Join("../..", dir, name))
			require.NoError(t, err)
			for _, match := range warningPattern.FindAllSubmatch(text, -1) {
				codes = append(codes, string(match[1]))
			}
		}
	}
	return codes
}

// A finding that is more severe than a warning changes the health state, and so fires SextantUnhealthy.
func TestEveryFindingHasAnAlertOrAReasonForNone(t *testing.T) {
	text, err := os.ReadFile("../../scripts/monitoring/alerts.yml")
	require.NoError(t, err)
	rules, codes := string(text), warningCodes(t)
	assert.Contains(t, rules, `sextant_health_state{state="healthy"}`)
	assert.Subset(t, codes, slices.Collect(maps.Keys(alertedByMetric)))
	assert.Subset(t, codes, slices.Collect(maps.Keys(notAlerted)))
	selectors := regexp.MustCompile(`sextant_health_findings\{code=~?"([^"]+)"`).FindAllStringSubmatch(rules, -1)
	for _, code := range codes {
		selected := slices.ContainsFunc(selectors, func(s []string) bool { return regexp.MustCompile("^(" + s[1] + ")$").MatchString(code) })
		switch alert := alertedByMetric[code]; {
		case alert != "":
			assert.Contains(t, rules, "alert: "+alert+"\n", code)
		case selected:
			assert.NotContains(t, notAlerted, code)
		default:
			assert.NotEmpty(t, notAlerted[code], "the warning %s needs a rule in alerts.yml, or a reason in notAlerted", code)
		}
	}
}
