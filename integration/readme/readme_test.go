package readme

import (
	"flag"
	"fmt"
	"os"
	"sort"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/reference")

func table(t *testing.T) string {
	known, groups := facts(t), map[string]int{}
	for _, row := range known {
		groups[row["group"]]++
	}
	have, own := map[string]int{}, map[string]int{}
	names := map[string][]string{}
	for _, c := range entries(t).All() {
		group := string(c.Group)
		if known[c.FullName()] != nil {
			have[group]++
		} else {
			own[group]++
		}
		if c.Parent() == nil {
			names[group] = append(names[group], name(c))
		}
	}
	var order []string
	for g := range names {
		order = append(order, g)
	}
	sort.Strings(order)
	var b strings.Builder
	b.WriteString("| Group | Of Redis 7.2 | Commands |\n|---|---|---|\n")
	for _, g := range order {
		sort.Strings(names[g])
		count := fmt.Sprintf("%d of %d", have[g], groups[g])
		if groups[g] == 0 {
			count = fmt.Sprintf("%d additional", own[g])
		} else if own[g] > 0 {
			count += fmt.Sprintf(", %d additional", own[g])
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", g, count, strings.Join(names[g], ", "))
	}
	return b.String()
}

// name is "GET", or "CONFIG (GET, SET)" for a container.
func name(c *command.Command) string {
	if len(c.Sub) == 0 {
		return c.Name
	}
	var subs []string
	for i := range c.Sub {
		subs = append(subs, c.Sub[i].Name)
	}
	sort.Strings(subs)
	return c.Name + " (" + strings.Join(subs, ", ") + ")"
}

// checkGenerated fails unless the page has the text between the markers of the section. With -update, it writes the text there.
func checkGenerated(t *testing.T, page, section, text string) {
	t.Helper()
	begin, end := "<!-- "+section+": written by go test ./integration/readme -update -->\n", "<!-- end of "+section+" -->\n"
	before, rest, _ := strings.Cut(read(t, page), begin)
	current, after, found := strings.Cut(rest, end)
	require.True(t, found, "%s has no markers for the %s", page, section)
	if *update {
		require.NoError(t, os.WriteFile("../../"+page, []byte(before+begin+text+end+after), 0o644))
		return
	}
	assert.Equal(t, text, current, "%s is stale; run: go test ./integration/readme -update", page)
}

func TestReadmeTableIsCurrent(t *testing.T) {
	checkGenerated(t, "docs/reference/commands.md", "commands", table(t))
}
