package main

import (
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/admin"
)

// rotatedName is the time layout of the directories of backup --keep. The names sort by time.
const rotatedName = "backup-20060102T150405.000Z"

// pruneBackups deletes the siblings of latest that are older than the newest keep complete backups.
// It ignores names that --keep does not generate, and names later than latest, which may be in progress.
func pruneBackups(latest string, keep uint) error {
	parent := filepath.Dir(latest)
	entries, err := os.ReadDir(parent)
	if err != nil {
		return admin.Errorf("", "the backup is saved, but listing the old ones failed: %v", err)
	}
	for _, entry := range slices.Backward(entries) {
		if _, err := time.Parse(rotatedName, entry.Name()); err != nil || !entry.IsDir() || entry.Name() > filepath.Base(latest) {
			continue
		}
		dir := filepath.Join(parent, entry.Name())
		if keep == 0 {
			if err := os.RemoveAll(dir); err != nil {
				return admin.Errorf("", "the backup is saved, but deleting an old one failed: %v", err)
			}
		} else if _, err := os.Stat(filepath.Join(dir, "manifest.json")); err == nil {
			keep--
		}
	}
	return nil
}
