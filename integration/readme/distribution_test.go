package readme

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

func serverCommands(t *testing.T) []*command.Command {
	return slices.DeleteFunc(slices.Clone(entries(t).All()), func(c *command.Command) bool {
		return c.Run == nil || c.Flags&command.OnlySentinel != 0
	})
}

func takesSeveralKeys(c *command.Command) bool {
	named := slices.DeleteFunc(slices.Clone(c.Keys), func(k command.KeySpec) bool { return k.Anywhere != nil })
	return len(named) > 1 || len(named) == 1 && (named[0].Find != command.FindRange || named[0].Last != 0)
}

func TestEveryEntrySaysHowItIsDistributed(t *testing.T) {
	for _, c := range serverCommands(t) {
		d := c.Dist
		assert.NotZero(t, d.Place, "%s needs Dist.Place", c.FullName())
		assert.Equal(t, d.Place == dist.Owner && takesSeveralKeys(c), d.Split != 0, "%s: Dist.Split is for several keys", c.FullName())
		assert.False(t, c.Flags&command.RunsScript != 0 && d.Script == 0, "%s needs Dist.Script", c.FullName())
		assert.False(t, c.Flags&command.Blocking != 0 && d.Split == dist.Copy, "%s cannot block on copies", c.FullName())
		assert.False(t, c.Flags&command.Write != 0 && (d.Place == dist.Entry || d.Has(dist.Reports|dist.Repeatable|dist.Portable)),
			"%s writes, which Dist contradicts", c.FullName())
	}
}

// The console refuses a command that is neither read-only nor a report, unless writes are enabled.
func TestListingSubcommandsAreReports(t *testing.T) {
	listing := regexp.MustCompile(`(?i)\|(list|proposals|status|info)$`)
	for _, c := range serverCommands(t) {
		if listing.MatchString(c.FullName()) {
			assert.True(t, c.Flags&command.ReadOnly != 0 || c.Dist.Has(dist.Reports), "%s needs dist.Reports", c.FullName())
		}
	}
}

type selector func(*command.Command) bool

func placed(places ...dist.Place) selector {
	return func(c *command.Command) bool { return slices.Contains(places, c.Dist.Place) }
}

func split(splits ...dist.Split) selector {
	return func(c *command.Command) bool { return slices.Contains(splits, c.Dist.Split) }
}

func with(trait dist.Traits) selector {
	return func(c *command.Command) bool { return c.Dist.Has(trait) }
}

// generatedCells fill the table cells of the manual that start with "<!-- commands: NAME -->".
var generatedCells = map[string]selector{
	"any shard":     placed(dist.AnyShard),
	"only shard":    placed(dist.OnlyShard),
	"all slots":     placed(dist.AllSlots),
	"primaries":     placed(dist.Primaries),
	"in turn":       placed(dist.PrimariesInTurn),
	"written":       placed(dist.WrittenShards),
	"all nodes":     placed(dist.AllNodes),
	"present nodes": placed(dist.PresentNodes),
	"entry nodes":   placed(dist.EntryNodes),
	"shared state":  placed(dist.SharedState),
	"node port":     placed(dist.NodePort),
	"cluster port":  placed(dist.ClusterPort),
	"local":         with(dist.Local),
	"portable":      with(dist.Portable),
	"sharded":       with(dist.Sharded),
	"by key":        split(dist.ConcatByKey, dist.ConcatByItem, dist.SumByKey, dist.SetByKey, dist.SetWithOptions, dist.ReadStreams),
	"paths":         split(dist.SetPaths),
	"checked":       split(dist.SetIfAbsent, dist.ReadGroup, dist.PopFirst, dist.MoveElement, dist.MoveElements, dist.MoveMember, dist.MoveScored, dist.MoveScoredMembers),
	"copied":        split(dist.Copy),
	"refused":       split(dist.Refuse),
}

// namesOf names a container instead of its subcommands if all that matter on the endpoint are selected.
func namesOf(all []*command.Command, selects selector) string {
	var names []string
	for _, c := range all {
		if !selects(c) {
			continue
		}
		if p := c.Parent(); p != nil && !slices.ContainsFunc(p.Sub, func(sub command.Command) bool {
			return !selects(&sub) && sub.Name != "HELP" && sub.Dist.Place != dist.NodePort
		}) {
			c = p
		}
		names = append(names, "`"+strings.ReplaceAll(c.FullName(), "|", " ")+"`")
	}
	return strings.Join(slices.Compact(names), ", ")
}

func TestDistributionTablesAreCurrent(t *testing.T) {
	all, cell := serverCommands(t), regexp.MustCompile(`(<!-- commands: ([a-z ]+) -->)[^|]*`)
	unlisted := slices.Clone(all)
	for _, page := range []string{"docs/reference/endpoint.md", "docs/reference/transactions.md"} {
		want := cell.ReplaceAllStringFunc(read(t, page), func(old string) string {
			m := cell.FindStringSubmatch(old)
			require.Contains(t, generatedCells, m[2])
			unlisted = slices.DeleteFunc(unlisted, generatedCells[m[2]])
			return m[1] + " " + namesOf(all, generatedCells[m[2]]) + " "
		})
		if *update {
			require.NoError(t, os.WriteFile("../../"+page, []byte(want), 0o644))
		}
		assert.Equal(t, want, read(t, page), "run: go test ./integration/readme -update")
	}
	for _, c := range unlisted {
		assert.True(t, c.Dist.Split == 0 && placed(dist.Owner, dist.Entry, dist.Transaction)(c), "the manual has no row for %s", c.FullName())
	}
}
