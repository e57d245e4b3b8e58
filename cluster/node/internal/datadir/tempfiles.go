package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/store/aof"
)

// The temporary files of saves and full syncs, of disk probes, of AOF rewrites, and of replaceDurably. The group is the writer's process ID.
var (
	tempRDBName    = regexp.MustCompile(`^temp-(?:sync-(?:to|from|spill|tail|base|old|copy)-)?([1-9]\d{0,6})\.rdb$`)
	tempProbeName  = regexp.MustCompile(`^temp-probe-([1-9]\d{0,6})$`)
	tempAOFName    = regexp.MustCompile(`^temp-rewriteaof-(?:bg-)?([1-9]\d{0,6})\.aof$`)
	tempRecordName = regexp.MustCompile(`\.(?:complete|shutdown|exports|resume)\.temp-([1-9]\d{0,6})$`)
)

// otherProcessRuns reports whether pid may be another server that shares the directory. A file with our own ID is from an
// earlier run, as after the restart of a container.
func otherProcessRuns(pid int) bool {
	return pid != os.Getpid() && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH)
}

// removeTempFiles removes what a crash has left in the data directory. REQUIRES: the node has not begun to write.
func (d *Dir) removeTempFiles() {
	v := d.settings()
	d.removeTempFilesIn(v.path("."), tempRDBName, v.DBFilename)
	for _, dir := range recordDirs(v) {
		d.removeTempFilesIn(dir, tempRecordName, v.DBFilename)
		d.removeTempFilesIn(dir, tempProbeName, v.DBFilename)
	}
	dir := aof.Dir{Parent: v.Dir, Name: v.AppendDirname, Prefix: v.AppendFilename}
	if removed, inUse := d.removeTempFilesIn(dir.Path("."), tempAOFName, ""); removed && !inUse {
		d.removeTempFile(dir.Path(dir.TempIncr())) // this name has no process ID
	}
}

// removeTempFilesIn removes the regular files of dir that match pattern, except keep and those of running processes.
func (d *Dir) removeTempFilesIn(dir string, pattern *regexp.Regexp, keep string) (removed, inUse bool) {
	entries, _ := d.fs.ReadDir(dir) // loading and saving report an unusable directory
	for _, e := range entries {
		match := pattern.FindStringSubmatch(e.Name())
		if match == nil || !e.Type().IsRegular() || e.Name() == keep {
			continue
		}
		if pid, _ := strconv.Atoi(match[1]); otherProcessRuns(pid) {
			inUse = true
			continue
		}
		d.removeTempFile(filepath.Join(dir, e.Name()))
		removed = true
	}
	return removed, inUse
}

func (d *Dir) removeTempFile(path string) {
	switch err := d.fs.Remove(path); {
	case err == nil:
		d.log.Info("Removed the temporary file {file} of an earlier run", zap.String("file", path))
	case !errors.Is(err, os.ErrNotExist):
		d.log.Warn("Cannot remove a temporary file of an earlier run: {error}", zap.Error(err))
	}
}
