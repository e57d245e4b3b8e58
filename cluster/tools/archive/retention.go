package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// DatedName is the time layout of the directories of backup --keep. The names sort by time.
const DatedName = "backup-20060102T150405.000Z"

// abandonedAfter is the age at which an incomplete backup that may belong to another cluster is deleted.
const abandonedAfter = 24 * time.Hour

// keyCounts are the numbers of keys in a backup.
type keyCounts struct {
	total  int64
	shards map[string]int64 // by slot ranges
}

func (m *Manifest) keyCounts() keyCounts {
	counts := keyCounts{shards: map[string]int64{}}
	for _, shard := range m.Shards {
		counts.total += shard.Keys
		counts.shards[fmt.Sprint(shard.Slots)] += shard.Keys
	}
	return counts
}

// datedBackups returns the directories of a listing that have a DatedName, newest first.
func datedBackups(names []string) (dated []string) {
	for _, name := range slices.Backward(names) {
		if _, err := time.Parse(DatedName+"/", name); err == nil {
			dated = append(dated, strings.TrimSuffix(name, "/"))
		}
	}
	return dated
}

// replacedBy reports whether, for the total and for each shard, one of newer has at least half as many keys. A backup in which the
// shard's slots differ is compared by its total. Judging each shard separately bounds the backups that fluctuating shards retain.
func (c keyCounts) replacedBy(newer []keyCounts) bool {
	coversTotal := func(n keyCounts) bool { return 2*n.total >= c.total }
	for slots, keys := range c.shards {
		coversShard := func(n keyCounts) bool {
			if later, ok := n.shards[slots]; ok {
				return 2*later >= keys
			}
			return coversTotal(n)
		}
		if !slices.ContainsFunc(newer, coversShard) {
			return false
		}
	}
	return slices.ContainsFunc(newer, coversTotal)
}

// Prune deletes the backups in parent that are older than the newest keep complete backups. It keeps, with a warning, a
// backup that the remaining ones do not replace, because that may be the last one before a data loss.
// It ignores other clusters' backups, names that --keep does not generate, and names later than latest, which may be in progress.
func Prune(ctx context.Context, parent Location, latest string, keep uint) (warnings []string, err error) {
	names, err := parent.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the old ones failed: %w", err)
	}
	r := retention{keep: keep}
	for _, name := range datedBackups(names) {
		if name > latest {
			continue
		}
		at := parent.Sub(name)
		manifest, err := readManifest(ctx, at)
		if name == latest {
			r.cluster = manifest.Cluster
		}
		if reason := r.add(name, &manifest, err); reason != "" {
			warnings = append(warnings, at.Path+" "+reason)
		}
	}
	if len(r.foreign) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s has backups of another cluster, which are neither counted nor deleted: %s",
			parent.Path, strings.Join(r.foreign, ", ")))
		recent := time.Now().Add(-abandonedAfter).UTC().Format(DatedName)
		r.incomplete = slices.DeleteFunc(r.incomplete, func(name string) bool { return name > recent })
	}
	for _, name := range slices.Concat(r.replaced, r.incomplete) {
		if err := deleteBackup(ctx, parent.Sub(name)); err != nil {
			return warnings, fmt.Errorf("deleting an old one failed: %w", err)
		}
	}
	return warnings, nil
}

// deleteBackup removes the manifest first, because a partly deleted backup must not look complete.
func deleteBackup(ctx context.Context, at Location) error {
	if err := at.storage().Delete(ctx, at.join(manifestName)); err != nil {
		return err
	}
	return at.storage().Delete(ctx, at.Path+"/")
}

// retention classifies backups, newest first.
type retention struct {
	keep    uint
	cluster string

	kept       []keyCounts
	keptShared bool // one of kept has shared users or settings

	replaced, incomplete, foreign []string
}

// add takes the result of reading a manifest. It returns the reason if the backup is kept as an exception.
func (r *retention) add(name string, m *Manifest, err error) (reason string) {
	counts, full := m.keyCounts(), uint(len(r.kept)) >= r.keep
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if full {
			r.incomplete = append(r.incomplete, name)
		}
		return ""
	case err != nil:
		return fmt.Sprintf("is kept, because its manifest is unreadable: %v", err)
	case m.Cluster != "" && m.Cluster != r.cluster:
		r.foreign = append(r.foreign, name)
		return ""
	case !full:
	case !counts.replacedBy(r.kept):
		reason = fmt.Sprintf("(%d keys) is kept, because every later backup has fewer than half as many keys "+
			"in total or in one shard; delete it if no data was lost", counts.total)
	case m.Shared.Name != "" && !r.keptShared:
		reason = "is kept, because no later backup has shared users or settings; delete it if you do not need them"
	default:
		r.replaced = append(r.replaced, name)
		return ""
	}
	r.kept, r.keptShared = append(r.kept, counts), r.keptShared || m.Shared.Name != ""
	return reason
}
