package importer

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test in integration/cluster that removes each rule reads the same table.
func TestTheManualListsTheSourceRules(t *testing.T) {
	table := "| Rules for the source's user | Needed |\n|---|---|\n"
	for _, group := range sourceRules {
		table += fmt.Sprintf("| `%s` | %s |\n", strings.ReplaceAll(group.rules, "|", `\|`), group.when)
	}
	page, err := os.ReadFile("../../../docs/reference/moving-from-redis.md")
	require.NoError(t, err)
	require.True(t, strings.Contains(string(page), table+"\n"), "the page needs this table:\n%s", table)
}
