package repl

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// mirroredDisk is the real disk, and repeats each change on a model that shows what survives a power cut.
type mirroredDisk struct {
	disk.OS
	model *disktest.Disk
}

func (d mirroredDisk) CreateNew(path string) (disk.RandomFile, error) {
	f, err := d.OS.CreateNew(path)
	if err != nil {
		return nil, err
	}
	model, err := d.model.Create(path)
	return mirroredFile{f, model}, err
}

func (d mirroredDisk) Rename(from, to string) error {
	return errors.Join(d.OS.Rename(from, to), d.model.Rename(from, to))
}

func (d mirroredDisk) Remove(path string) error {
	return errors.Join(d.OS.Remove(path), d.model.Remove(path))
}

func (d mirroredDisk) SyncDir(dir string) error { return d.model.SyncDir(dir) }

type mirroredFile struct {
	disk.RandomFile
	model disk.File
}

func (f mirroredFile) Write(p []byte) (int, error) {
	if _, err := f.model.Write(p); err != nil {
		return 0, err
	}
	return f.RandomFile.Write(p)
}

func (f mirroredFile) Truncate(size int64) error {
	return errors.Join(f.RandomFile.Truncate(size), f.model.Truncate(size))
}

func (f mirroredFile) Sync() error { return f.model.Sync() }

// mirror gives a node that has not started an RDB file and a mirroredDisk.
func mirror(t *testing.T, change nodeOption) (n *testNode, model *disktest.Disk, rdbPath string) {
	n = freshNode(t, change, func(o *Options) { o.RDBPath = filepath.Join(o.TempDir, "dump.rdb") })
	model = disktest.New()
	model.Unordered = true // as on a real disk, only the power cut shows a missing sync
	n.e.disk = mirroredDisk{model: model}
	return n, model, n.e.Options().RDBPath
}

// loseUnsynced makes a power cut lose every change that was not synced.
func loseUnsynced(int) int { return 0 }

// receiveSnapshot runs a full sync on n, and returns the RDB file that n has received.
func receiveSnapshot(t *testing.T, n *testNode) []byte {
	at, mark := rdb.Replication{ID: strings.Repeat("a", len(journal.NoID)), Offset: 100}, strings.Repeat("m", len(journal.NoID))
	var snapshot bytes.Buffer
	out := rdb.NewWriter(&snapshot, rdb.WriterOptions{})
	out.Begin(rdb.Info{Replication: &at})
	out.Select(0, 1, 0)
	out.Entry(rdb.Attributes{}, []byte("k"), &rdb.Value{Type: value.String, Encoding: value.Raw, Payload: []byte("v")})
	require.NoError(t, out.End())

	wire := strings.NewReader(fmt.Sprintf("$EOF:%s\r\n%s%s", mark, snapshot.Bytes(), mark))
	_, err := newLink(n.start().e.asReplica, "", 0).fullSync(bufio.NewReader(wire), at.ID, at.Offset)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"0/k": "v"}, n.dump())
	return snapshot.Bytes()
}

func TestReceivedFileSurvivesAPowerCut(t *testing.T) {
	n, model, path := mirror(t, func(o *Options) { o.DisklessLoad = LoadFile })
	model.Put(path, []byte("previous"))
	snapshot := receiveSnapshot(t, n)
	require.Equal(t, snapshot, model.PowerCut(loseUnsynced).Content(path))
}

// renamingAOF adopts a base as the AOF does: it renames the file and syncs only the directory.
type renamingAOF struct {
	SyncFiles // a successful sync reloads nothing
	disk      disk.FS
	base      string
}

func (renamingAOF) WantsBase() bool { return true }

func (a renamingAOF) AdoptBase(path string, install func(cut func()) error) error {
	return errors.Join(a.disk.Rename(path, a.base), a.disk.SyncDir(filepath.Dir(a.base)), install(func() {}))
}

func TestAdoptedBaseSurvivesAPowerCut(t *testing.T) {
	for name, mode := range map[string]LoadMode{"from a file": LoadFile, "from the socket": LoadShadow} {
		t.Run(name, func(t *testing.T) {
			n, model, path := mirror(t, func(o *Options) { o.DisklessLoad = mode })
			aof := renamingAOF{disk: n.e.disk, base: filepath.Join(filepath.Dir(path), "base.rdb")}
			n.e.deps.Files = aof
			n.e.commits.SetFsync(true)
			snapshot := receiveSnapshot(t, n)
			require.Equal(t, snapshot, model.PowerCut(loseUnsynced).Content(aof.base))
		})
	}
}

// A primary that syncs from disk replaces its own RDB file.
func TestSentFileSurvivesAPowerCut(t *testing.T) {
	primary, model, path := mirror(t, func(o *Options) { o.DisklessSync = false })
	primary.start()
	require.Equal(t, "OK", dial(t, primary.addr()).do("SET", "k", "v"))
	newNode(t).e.Follow("127.0.0.1", primary.port, nil)
	primary.logged("Background RDB transfer terminated with success")
	saved, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, saved, model.PowerCut(loseUnsynced).Content(path))
}
