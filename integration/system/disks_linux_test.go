//go:build integration

package system

import (
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/integration/proc"
)

// slowDisks delays each fsync of the nodes. Their faults end together.
func (w *world) slowDisks(delay time.Duration, nodes ...*node) {
	c := w.takeCensus()
	var undo func()
	for _, n := range nodes {
		w.end(n, slowDisk)
		w.begin(slowDisk, n, c).undo = func() { undo() }
	}
	w.log(fmt.Sprint("each fsync takes ", delay, " on ", nodes))
	undo = proc.SlowDisks(delay, processes(nodes)...)
}

// overdueAfter is how long replies wait for the AOF before the primary counts as stalled.
const overdueAfter = 2 * time.Second

// hangDisk keeps each fsync of a node from returning. Under appendfsync always, a primary then fails as if it were paused.
func (w *world) hangDisk(n *node) {
	w.end(n, slowDisk)
	c := w.takeCensus()
	freezes := w.disk == aofAlways && !c.of[n].replica && n.shard >= 0
	f := w.begin(hungDisk, n, c)
	w.log(fmt.Sprint(n, ": ", hungDisk))
	undo := proc.SlowDisks(proc.Forever, n.Node)
	f.undo = func() {
		undo()
		if freezes {
			n.paused.Store(false)
		}
	}
	if freezes {
		n.paused.Store(true)
		c.of[n].paused = true
		w.record(c)
	}
}

// reservedBytes is the space that a node keeps behind nodes.conf. A limit on the size of files stands in for a full disk, and must
// leave that space.
const reservedBytes = 256 << 10

// fillDisk keeps a node from writing its data files, and has it try.
func (w *world) fillDisk(n *node) {
	limit := func(size uint64) {
		require.NoError(w.t, unix.Prlimit(n.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: size, Max: unix.RLIM_INFINITY}, nil))
	}
	w.end(n, fullDisk)
	w.begin(fullDisk, n, w.takeCensus()).undo = func() {
		w.end(n, paused)
		if !n.Running() {
			return
		}
		limit(unix.RLIM_INFINITY)
		w.within(w.recoveryLimit(), n.name+" saves again", func() bool {
			info := n.Do("INFO", "persistence")
			return proc.Field(info, "rdb_last_bgsave_status") == "ok" && proc.Field(info, "aof_last_write_status") != "err" ||
				w.save(n).Err() != nil && proc.Field(info, "loading") == "1"
		})
	}
	w.log(fmt.Sprint(n, ": ", fullDisk))
	n.MustRetry("CONFIG", "SET", "replica-ignore-disk-write-errors", "yes") // or a replica with an AOF exits, as in Redis
	state, err := os.Stat(n.Path("nodes.conf"))
	require.NoError(w.t, err)
	fileLimit := uint64(state.Size()) + reservedBytes
	limit(fileLimit)
	if primary := w.primaryOf(w.lanes[max(n.shard, 0)]); primary != nil {
		incompressible := make([]byte, fileLimit)
		rand.Read(incompressible)
		primary.ask([]string{"SET", w.lanes[max(n.shard, 0)].tag + "ballast", string(incompressible)})
	}
	w.save(n)
}

// powerLoss says what survives of the changes that a node had not synced.
type powerLoss struct {
	bytes   float64 // the fraction of each file's
	entries bool    // those of directories: new, renamed and deleted files
}

// cutPower crashes the nodes, and undoes changes that they had not synced. The disks hang shortly before, so the test knows which
// changes those are. During that time it calls meanwhile.
func (w *world) cutPower(survives func(*node) powerLoss, meanwhile func(), nodes ...*node) {
	nodes = filter(nodes, (*node).Running)
	writing := filter(nodes, (*node).responsive)
	w.slowDisks(proc.Forever, writing...)
	synced := map[*node]diskImage{}
	for _, n := range writing {
		synced[n] = readDisk(n.Dir)
	}
	meanwhile()
	time.Sleep(200 * time.Millisecond) // the clients write the tails
	w.takeDown("power failure", nodes, func(_ *census, nodes []*node) bool {
		w.kill(nodes)
		for _, n := range nodes {
			image := readDisk(n.Dir)
			image.close()
			if before, ok := synced[n]; ok {
				loss := survives(n)
				w.log(fmt.Sprintf("%s keeps %+v", n, loss))
				image = loss.apply(before, image)
				before.close()
			}
			// In another directory, as after a reboot, the file lock does not prove that the previous process has ended.
			n.Dir = w.newDir(n.name)
			for _, file := range image {
				require.NoError(w.t, os.MkdirAll(filepath.Dir(n.Path(file.path)), 0o755))
				require.NoError(w.t, os.WriteFile(n.Path(file.path), file.content, 0o644))
			}
		}
		return false
	})
}

// diskImage is the content of a directory tree.
type diskImage []diskFile

type diskFile struct {
	path    string
	content []byte
	inode   uint64
	open    *os.File // keeps the inode from being reused
}

// readDisk repeats its walk until two agree, because one can miss a file that a running node renames.
func readDisk(dir string) diskImage {
	for image := walkDisk(dir); ; {
		again := walkDisk(dir)
		image.close()
		if slices.EqualFunc(image, again, func(a, b diskFile) bool { return a.path == b.path && a.inode == b.inode }) {
			return again
		}
		image = again
	}
}

func walkDisk(dir string) (image diskImage) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, _ fs.DirEntry, _ error) error {
		if f, err := os.Open(filepath.Join(dir, path)); err == nil {
			var stat syscall.Stat_t
			if content, err := io.ReadAll(f); err == nil && syscall.Fstat(int(f.Fd()), &stat) == nil {
				image = append(image, diskFile{path, content, stat.Ino, f})
			} else {
				f.Close()
			}
		}
		return nil
	})
	return image
}

func (d diskImage) close() {
	for _, file := range d {
		file.open.Close()
	}
}

func (d diskImage) content(inode uint64) (content []byte, found bool) {
	if i := slices.IndexFunc(d, func(f diskFile) bool { return f.inode == inode }); i >= 0 {
		return d[i].content, true
	}
	return nil, false
}

// apply returns the disk after the failure. Each file has a prefix of its changes between the two images.
func (p powerLoss) apply(synced, last diskImage) diskImage {
	result := slices.Clone(synced)
	if p.entries {
		result = slices.Clone(last)
	}
	for i, file := range result {
		before, _ := synced.content(file.inode)
		after, found := last.content(file.inode)
		if !found {
			continue
		}
		same := 0
		for same < min(len(before), len(after)) && before[same] == after[same] {
			same++
		}
		written := same + int(p.bytes*float64(len(after)-same))
		result[i].content = slices.Concat(after[:written], before[min(written, len(before)):])
	}
	return result
}
