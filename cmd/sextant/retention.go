package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/admin"
)

// rotatedName is the time layout of the directories of backup --keep. The names sort by time.
const rotatedName = "backup-20060102T150405.000Z"

// keyCounts are the numbers of keys in a backup.
type keyCounts struct {
	total  int64
	shards map[string]int64 // by slot ranges
}

// readKeyCounts reads a backup's manifest. A damaged manifest counts as having no keys.
func readKeyCounts(dir string) (keyCounts, error) {
	text, err := os.ReadFile(filepath.Join(dir, "manifest.json"))
	var manifest struct {
		Shards []struct {
			Slots [][2]int
			Keys  int64
		}
	}
	counts := keyCounts{shards: map[string]int64{}}
	if json.Unmarshal(text, &manifest) == nil {
		for _, shard := range manifest.Shards {
			counts.total += shard.Keys
			counts.shards[fmt.Sprint(shard.Slots)] += shard.Keys
		}
	}
	return counts, err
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

// pruneBackups deletes the siblings of latest that are older than the newest keep complete backups. It keeps, with a warning, a
// backup that the remaining ones do not replace, because that may be the last one before a data loss.
// It ignores names that --keep does not generate, and names later than latest, which may be in progress.
func pruneBackups(latest string, keep uint) (warnings []string, err error) {
	parent := filepath.Dir(latest)
	entries, err := os.ReadDir(parent)
	if err != nil {
		return nil, admin.Errorf("", "the backup is saved, but listing the old ones failed: %v", err)
	}
	var kept []keyCounts
	for _, entry := range slices.Backward(entries) {
		if _, err := time.Parse(rotatedName, entry.Name()); err != nil || !entry.IsDir() || entry.Name() > filepath.Base(latest) {
			continue
		}
		dir := filepath.Join(parent, entry.Name())
		switch counts, err := readKeyCounts(dir); {
		case err != nil && !errors.Is(err, os.ErrNotExist):
			warnings = append(warnings, fmt.Sprintf("%s is kept, because its manifest is unreadable: %v", dir, err))
		case uint(len(kept)) < keep:
			if err == nil {
				kept = append(kept, counts)
			}
		case !counts.replacedBy(kept):
			kept = append(kept, counts)
			warnings = append(warnings, fmt.Sprintf("%s (%d keys) is kept, because every later backup has fewer than half as many keys "+
				"in total or in one shard; delete it if no data was lost", dir, counts.total))
		default:
			if err := os.RemoveAll(dir); err != nil {
				return warnings, admin.Errorf("", "the backup is saved, but deleting an old one failed: %v", err)
			}
		}
	}
	return warnings, nil
}
