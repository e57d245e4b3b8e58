package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
)

// copiedIndexes is the importer's record of the definitions.
type copiedIndexes struct {
	sent    catalog.Catalog // to the target
	refusal error           // why the target lacks them
}

// followIndexes applies a command's effect on the shard's definitions, and reports whether it has no other effect.
func (f *follower) followIndexes(argv []string) bool {
	name := argv[0]
	if name == "FLUSHALL" || name == "FLUSHDB" && f.db == 0 {
		f.setIndexes(catalog.Catalog{}, nil)
	}
	if !strings.HasPrefix(strings.TrimPrefix(name, "_"), "FT.") || strings.Contains(name, "FT.SUG") { // suggestions are keys
		return false
	}
	var args [][]byte
	for _, arg := range argv[1:] {
		args = append(args, []byte(arg))
	}
	next, err := f.indexes.Load().Apply(name, args)
	if err != nil {
		err = fmt.Errorf("%.64q: %w", argv[:min(len(argv), 2)], err)
	}
	f.setIndexes(next, err)
	return true
}

func (f *follower) setIndexes(next catalog.Catalog, skipped error) {
	f.indexes.Store(&next)
	if skipped != nil {
		f.noteSkipped("skipped " + skipped.Error())
	}
}

// noteSkipped warns now, and again in the result.
func (f *follower) noteSkipped(warning string) {
	f.eventf("warning: %s", warning)
	f.keepWarning(warning)
}

// keepWarning adds a line to the result, which has it once for all shards.
func (f *follower) keepWarning(warning string) {
	if len(f.skipped) < catalog.MaxIndexes && !slices.Contains(f.skipped, warning) {
		f.skipped = append(f.skipped, warning)
	}
}

// copyIndexes leaves the target's own indexes alone, unless the source has the same name.
func (im *importer) copyIndexes(ctx context.Context) error {
	var want catalog.Catalog
	for _, f := range im.followers {
		if indexes := f.indexes.Load(); indexes != nil {
			want = want.With(*indexes)
		}
	}
	switch err := backup.ChangeIndexes(ctx, im.target, im.indexes.sent.CommandsTo(want)...); {
	case err == nil:
		im.indexes.sent, im.indexes.refusal = want, nil
	case !backup.Unavailable(err):
		return err
	case im.indexes.refusal == nil:
		im.indexes.refusal = fmt.Errorf("the search indexes are not copied: %.160w", err)
		im.report(ImportStatus{Event: "warning: " + im.indexes.refusal.Error()})
	}
	return nil
}

// describeOmissions returns what the target lacks, besides altered keys. REQUIRES: the followers have stopped.
func (im *importer) describeOmissions() (lines []string) {
	leftOut := 0
	for _, f := range im.followers {
		lines = append(lines, f.skipped...)
		leftOut += len(f.rules.SplitKeys(f.target.groups))
	}
	if leftOut > 0 {
		lines = append(lines, seriesrules.DescribeSkipped(leftOut))
	}
	if im.indexes.refusal != nil {
		lines = append(lines, im.indexes.refusal.Error())
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}
