package readme

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func tableCell(text string) string {
	return strings.NewReplacer("|", `\|`, "<", "&lt;").Replace(strings.Join(strings.Fields(text), " "))
}

// flagHelp is one flag in the help of a command.
type flagHelp struct{ usage, meaning string }

var flagDefault = regexp.MustCompile(` \(default [^:]*\)$`)

func flagsOf(help string) (flags []flagHelp) {
	for _, m := range regexp.MustCompile(`(?m)^ +((?:-\w, )?--\S+(?: \S+)?)  +(.+)`).FindAllStringSubmatch(help, -1) {
		if !strings.HasSuffix(m[1], "--help") {
			flags = append(flags, flagHelp{m[1], m[2]})
		}
	}
	return flags
}

func (f flagHelp) name() string { return captures(`(--\S+)`, f.usage)[0] }

func (f flagHelp) withoutDefault() flagHelp {
	return flagHelp{f.usage, flagDefault.ReplaceAllString(f.meaning, "")}
}

func flagTable(flags []flagHelp) string {
	table := "\n| Flag | Meaning |\n|---|---|\n"
	for _, f := range flags {
		table += fmt.Sprintf("| `%s` | %s |\n", f.usage, tableCell(f.meaning))
	}
	return table
}

// TestFlagsPageIsCurrent generates the page from the binary's help. It describes a flag once if "cluster check" has it, or if it has
// the same meaning in several commands.
func TestFlagsPageIsCurrent(t *testing.T) {
	help := func(command string) string {
		return output(t, "", append(append([]string{proc.Binary()}, strings.Fields(command)...), "--help")...)
	}
	common := flagsOf(help("cluster check"))
	require.NotEmpty(t, common)
	subcommands := captures(`(?m)^  ([a-z-]+) +[A-Z]`, help("cluster"))
	require.Subset(t, subcommands, []string{"create", "rolling-restart"})
	descriptions, flags, uses := map[string]string{}, map[string][]flagHelp{}, map[flagHelp]int{}
	var shared []flagHelp
	for _, name := range subcommands {
		text := help("cluster " + name)
		description, _, _ := strings.Cut(text, "\nFlags:")
		descriptions[name] = strings.NewReplacer("Usage:\n  ", "", " [flags]", "").Replace(description)
		flags[name] = slices.DeleteFunc(flagsOf(text), func(f flagHelp) bool { return slices.Contains(common, f) })
		for _, f := range flags[name] {
			uses[f.withoutDefault()]++
			if uses[f.withoutDefault()] == 2 {
				shared = append(shared, f.withoutDefault())
			}
		}
	}
	slices.SortFunc(shared, func(a, b flagHelp) int { return strings.Compare(a.name(), b.name()) })
	page := "## Common flags\n" + flagTable(common) + "\n## Shared flags\n" + flagTable(shared)
	for _, name := range subcommands {
		page += fmt.Sprintf("\n## cluster %s\n\n```text\n%s\n```\n", name, strings.TrimSpace(descriptions[name]))
		var own []flagHelp
		var names []string
		for _, f := range flags[name] {
			if slices.Contains(shared, f.withoutDefault()) {
				names = append(names, "`"+f.name()+"`"+flagDefault.FindString(f.meaning))
			} else {
				own = append(own, f)
			}
		}
		if len(own) > 0 {
			page += flagTable(own)
		}
		if len(names) > 0 {
			page += "\n[Shared flags](#shared-flags): " + strings.Join(names, ", ") + "\n"
		}
	}
	for _, name := range []string{"cli", "check-aof"} {
		page += fmt.Sprintf("\n## %s\n\n```text\n%s\n```\n", name, strings.TrimSpace(help(name)))
	}
	checkGenerated(t, "docs/reference/flags.md", "flags", page)
}

// declaredMetrics returns the help of the metrics that the exporter names in its source. Many exist only in some roles.
func declaredMetrics(t *testing.T) map[string]string {
	files, err := fs.Glob(repository, "cluster/node/internal/metrics/*.go")
	require.NoError(t, err)
	help := map[string]string{}
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, read(t, name), parser.SkipObjectResolution)
		require.NoError(t, err)
		for n := range ast.Preorder(file) {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				continue
			}
			var texts []string
			for _, arg := range call.Args {
				if literal, ok := arg.(*ast.BasicLit); ok && literal.Kind == token.STRING {
					text, err := strconv.Unquote(literal.Value)
					require.NoError(t, err)
					texts = append(texts, text)
				}
			}
			if len(texts) >= 2 && strings.HasSuffix(texts[1], ".") {
				help["sextant_"+texts[0]] = texts[1]
			}
		}
	}
	require.Contains(t, help, "sextant_health_state")
	return help
}

func scrape(port string) string {
	response, err := http.Get("http://127.0.0.1:" + port + "/metrics")
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return ""
	}
	return string(body)
}

// TestMetricsPageIsCurrent adds the metrics that a node exports in each role, which include its INFO fields, to the declared ones.
func TestMetricsPageIsCurrent(t *testing.T) {
	proc.SkipIfShort(t, "starts servers")
	help := declaredMetrics(t)
	// start starts a node. The function that it returns waits for one metric, and then adds all of the node's metrics.
	start := func(n *proc.Node) (collect func(awaited string)) {
		port := strconv.Itoa(proc.FreePort(t))
		n.Args = append(n.Args, "--http-port", port)
		n.Start()
		return func(awaited string) {
			var text string
			n.Await(awaited, func() bool { text = scrape(port); return strings.Contains(text, "\n"+awaited) })
			for _, m := range regexp.MustCompile(`(?m)^# HELP (sextant_\w+) (.*)`).FindAllStringSubmatch(text, -1) {
				help[m[1]] = m[2]
			}
		}
	}
	start(proc.NewNode(t, "--cluster-enabled", "yes"))("sextant_cluster_state_ok")

	primary := proc.NewNode(t, "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
	collectPrimary := start(primary)
	primary.Must("SET", "key", "value")
	require.Contains(t, primary.Do("NOSUCHCOMMAND"), "unknown command")
	start(proc.NewNode(t, "--replicaof", "127.0.0.1", strconv.Itoa(primary.Port)))("sextant_primary_link_up 1")
	collectPrimary("sextant_replica_lag_bytes")

	sentinel := proc.NewNode(t)
	sentinel.WriteFile("sentinel.conf", fmt.Sprintf("sentinel monitor orders 127.0.0.1 %d 1\n", primary.Port))
	sentinel.Args = []string{sentinel.Path("sentinel.conf"), "--sentinel"}
	start(sentinel)("sextant_sentinel_primary_up")

	assert.Subset(t, slices.Collect(maps.Keys(help)), captures("`(sextant_\\w+)`", read(t, "docs/guide/monitoring.md")))
	for name := range strings.FieldsSeq(read(t, "integration/readme/testdata/released-metrics.txt")) {
		assert.NotEmpty(t, help[name], "the manual of a release shows the metric %s", name)
	}
	table := "| Metric | Meaning |\n|---|---|\n"
	var undescribed []string
	for _, name := range slices.Sorted(maps.Keys(help)) {
		if help[name] == "The INFO field "+strings.TrimPrefix(name, "sextant_")+"." {
			undescribed = append(undescribed, "`"+name+"`")
		} else {
			table += fmt.Sprintf("| `%s` | %s |\n", name, tableCell(help[name]))
		}
	}
	table += "\nThese have the value of the `INFO` field of the same name:\n\n" + strings.Join(undescribed, ",\n") + "\n"
	checkGenerated(t, "docs/reference/metrics.md", "metrics", table)
}
