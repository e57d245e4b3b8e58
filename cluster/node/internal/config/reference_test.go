package config

import (
	"cmp"
	flags "flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flags.Bool("update", false, "regenerate docs/reference/configuration.md")

const (
	referencePath = "../../../../docs/reference/configuration.md"
	regenerate    = "go test ./cluster/node/internal/config -update"
	referenceMark = "<!-- The rest of this page is generated: " + regenerate + " -->\n"
)

// sections maps the first directive of each part of the table to its heading.
var sections = map[string]string{
	"bind": "Network", "tls-cluster": "TLS", "availability-zone": "Process", "requirepass": "Security",
	"databases": "Memory and data types", "slowlog-log-slower-than": "Monitoring", "save": "Persistence",
	"replicaof": "Replication", "cluster-enabled": "Cluster", "cluster-consistency": "Sextant extensions",
}

func reference() string {
	c := newConfig(".")
	escape := strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`).Replace
	var active, inactive strings.Builder
	var reasons []string // in the order of the table
	ignoredFor := map[string][]string{}
	ignore := func(name, reason string) {
		if ignoredFor[reason] == nil {
			reasons = append(reasons, reason)
		}
		ignoredFor[reason] = append(ignoredFor[reason], name)
	}
	for _, d := range c.table {
		if title := sections[d.name]; title != "" {
			fmt.Fprintf(&active, "\n## %s\n\n| Directive | Default | Description |\n|---|---|---|\n", title)
		}
		name, doc := "`"+d.name+"`", escape(d.doc)
		if d.alias != "" {
			name += ", `" + d.alias + "`"
		}
		if d.flags&ignored != 0 {
			ignore(name, doc)
			continue
		}
		if d.accepts != "" {
			doc += " Values: " + d.accepts + "."
		}
		switch {
		case d.flags&fixed != 0:
			name += " *(restart)*"
		case d.flags&protected != 0:
			name += " *(protected)*"
		}
		value := d.get(c.Now())
		if d.lines != nil {
			if lines, _ := d.lines(c.Now()); len(lines) > 0 {
				value = strings.Join(lines, " ")
			}
		}
		fmt.Fprintf(&active, "| %s | `%s` | %s |\n", name, cmp.Or(value, `""`), doc)
	}
	for _, name := range obsolete {
		ignore("`"+name+"`", "Obsolete in Redis; accepted in files only.")
	}
	for _, reason := range reasons {
		fmt.Fprintf(&inactive, "| %s | %s |\n", strings.Join(ignoredFor[reason], ", "), reason)
	}
	return active.String() + "\n## Accepted and ignored\n\n" +
		"These directives have **no effect**. They are accepted so that Redis and Valkey configuration files load.\n" +
		"Except for the obsolete ones, a value other than the default logs a warning, at startup and on `CONFIG SET`.\n\n" +
		"| Directive | Reason |\n|---|---|\n" + inactive.String()
}

func TestReferenceIsCurrent(t *testing.T) {
	page, err := os.ReadFile(referencePath)
	require.NoError(t, err)
	intro, generated, found := strings.Cut(string(page), referenceMark)
	require.True(t, found, "the page has lost its marker")
	if *update {
		require.NoError(t, os.WriteFile(referencePath, []byte(intro+referenceMark+reference()), 0o644))
		return
	}
	require.True(t, generated == reference(), "docs/reference/configuration.md is stale; run: "+regenerate)
}
