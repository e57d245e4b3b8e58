package persist

import (
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
)

// steppedFS calls step before each operation that changes a directory.
type steppedFS struct {
	disk.FS
	step func()
}

func (f steppedFS) Create(path string) (disk.File, error) { f.step(); return f.FS.Create(path) }
func (f steppedFS) Rename(from, to string) error          { f.step(); return f.FS.Rename(from, to) }
func (f steppedFS) Remove(path string) error              { f.step(); return f.FS.Remove(path) }
func (f steppedFS) SyncDir(dir string) error              { f.step(); return f.FS.SyncDir(dir) }

// resetJournal starts another history, as a full sync does, and calls cut under all stripes.
func (w *world) resetJournal(cut func()) {
	var t store.Txn
	t.BeginAll(w.store, 1000)
	defer t.End()
	w.journal.Reset(journal.History{ID: "second"}, 500, false)
	cut()
}

// adopt writes the key "old", and replaces it by a full sync of the key "new".
func (w *world) adopt(step func()) {
	require.NoError(w.t, w.open())
	w.committed(w.set("old", "1"))
	w.disk.Put("/d/received", []byte("REDIS0010\xfe\x00\x00\x03new\x012\xff\x00\x00\x00\x00\x00\x00\x00\x00"))
	w.aof.dir.FS = steppedFS{w.disk, step}
	require.NoError(w.t, w.aof.AdoptBase("/d/received", func(cut func()) error {
		w.loader.empty(1000)
		w.put("new", "2")
		w.resetJournal(cut)
		return nil
	}))
	w.aof.dir.FS = w.disk
}

func TestAdoptBaseSurvivesAPowerCutAtEveryStep(t *testing.T) {
	for seed := range uint64(4) {
		dice := rand.New(rand.NewPCG(seed, 0)).IntN
		for at, complete := 1, false; !complete; at++ {
			w, steps := newWorld(t, disktest.New()), 0
			var left *disktest.Disk
			w.adopt(func() {
				steps++
				if steps == at {
					left = w.disk.PowerCut(dice)
				}
			})
			want := []map[string]string{{"old": "1"}, {"new": "2"}}
			complete = left == nil
			if complete {
				w.committed(w.set("later", "3"))
				left, want = w.disk.PowerCut(dice), []map[string]string{{"new": "2", "later": "3"}}
			}
			next := w.again(left)
			require.NoError(t, next.open(), "seed %d, step %d", seed, at)
			require.Contains(t, want, next.state(), "seed %d, step %d", seed, at)
		}
	}
}

func TestFailedAdoptionFallsBackToARewrite(t *testing.T) {
	for _, op := range []string{"create", "rename", "syncdir"} {
		t.Run(op, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, disktest.New())
			w.adopt(func() { w.disk.Fail(op, syscall.EIO) })
			require.True(t, w.aof.Waiting())
			w.disk.Fail(op, nil)
			w.await(func() bool { w.aof.Cron(); return !w.aof.Waiting() })
			next := w.again(w.disk.Kill())
			require.NoError(t, next.open())
			require.Equal(t, map[string]string{"new": "2"}, next.state())
		})
	}
}
