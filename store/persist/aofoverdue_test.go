package persist

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

// delayingDisk delays the writes and syncs of the files that it creates.
type delayingDisk struct {
	disk.FS
	write, sync atomic.Int64 // time.Duration
}

type delayingFile struct {
	disk.File
	d *delayingDisk
}

func (d *delayingDisk) Create(path string) (disk.File, error) {
	f, err := d.FS.Create(path)
	return delayingFile{f, d}, err
}

func (f delayingFile) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(f.d.write.Swap(0)))
	return f.File.Write(p)
}

func (f delayingFile) Sync() error {
	time.Sleep(time.Duration(f.d.sync.Swap(0)))
	return f.File.Sync()
}

func TestAOFIsOverdueWhileRepliesWaitForAHungDisk(t *testing.T) {
	const s = time.Second
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, disktest.New())
		d := &delayingDisk{FS: w.disk}
		w.aof.dir.FS = d
		require.NoError(t, w.open())
		for _, step := range []struct {
			what                 string
			policy               FsyncPolicy
			write, sync, overdue time.Duration
		}{
			{"a hung write", FsyncAlways, 5 * s, 0, 3 * s},
			{"a slow write and a slow fsync do not add up", FsyncAlways, 3 * s / 2, 3 * s / 2, 0},
			{"a slow disk gets more time", FsyncAlways, 0, 4 * s, 0},
			{"but not any time", FsyncAlways, 0, 30 * s, 20 * s},
			{"the extra time is bounded", FsyncAlways, 0, 30 * s, 18 * s},
			{"the disk recovers", FsyncAlways, 0, 0, 0},
			{"a hung fsync", FsyncAlways, 0, 5 * s, 3 * s},
			{"no reply waits for this fsync", FsyncEverySec, 0, 30 * s, 0},
		} {
			w.change(func(st *AOFSettings) { st.Fsync = step.policy })
			d.write.Store(int64(step.write))
			d.sync.Store(int64(step.sync))
			w.append("SET", "a", "1")
			w.aof.Commit()
			var overdue time.Duration
			for range 400 {
				time.Sleep(s / 10)
				if w.aof.Overdue() {
					overdue += s / 10
				}
			}
			assert.InDelta(t, step.overdue.Seconds(), overdue.Seconds(), 0.25, step.what)
		}
	})
}
