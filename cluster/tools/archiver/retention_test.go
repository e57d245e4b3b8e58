package archiver

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/archive"
)

func TestAFullDiskIsPrunedOnlyByItsOwnArchiver(t *testing.T) {
	ctx, log := t.Context(), archive.Log{Location: archive.Location{Path: t.TempDir()}}
	head := archive.Header{Archive: "id", Cluster: "own"}
	for _, kind := range []archive.Kind{archive.Start, archive.Writes, archive.Writes} {
		next := head.Next(kind)
		next.Tick += 100
		next, err := log.Append(ctx, &head, next, nil)
		require.NoError(t, err)
		head = next
		w, err := archive.Create(ctx, log.NewBase(head.Tick.End()))
		require.NoError(t, err)
		w.Log = head.Anchor(head.Tick)
		_, err = w.Commit(ctx)
		require.NoError(t, err)
	}
	for _, c := range []struct {
		cluster string
		cause   error
		bases   int
	}{{"own", syscall.EIO, 3}, {"other", syscall.ENOSPC, 3}, {"own", syscall.ENOSPC, 2}} {
		k := baseKeeper{source: new(Source), log: log, events: new(EventLog), keepFor: time.Second}
		k.source.known.Store(&sourceMembers{cluster: c.cluster})
		require.ErrorIs(t, k.makeRoom(ctx, &fs.PathError{Err: c.cause}), c.cause)
		bases, err := log.Bases(ctx)
		require.NoError(t, err)
		require.Len(t, bases, c.bases, c)
	}
}

// readOnlyFiles is local storage that refuses to delete, and counts the bytes that it has read from the files of shards.
type readOnlyFiles struct {
	archive.Storage
	read bytes.Buffer
}

func (f *readOnlyFiles) Open(_ context.Context, path string) (io.ReadCloser, int64, error) {
	contents, err := os.ReadFile(path)
	var in io.Reader = bytes.NewReader(contents)
	if strings.HasSuffix(path, ".rdb") {
		in = io.TeeReader(in, &f.read)
	}
	return io.NopCloser(in), int64(len(contents)), err
}

func (*readOnlyFiles) List(_ context.Context, dir string) (names []string, _ error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
		if e.IsDir() {
			names[len(names)-1] += "/"
		}
	}
	return names, err
}

func (*readOnlyFiles) Delete(_ context.Context, path string) error {
	return &fs.PathError{Op: "delete", Path: path, Err: fs.ErrPermission}
}

func TestRetentionThatCannotDeleteReadsABaseOnce(t *testing.T) {
	const emptyRDB = "REDIS0009\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	ctx, log := t.Context(), archive.Log{Location: archive.Location{Path: t.TempDir()}}
	head := archive.Header{Archive: "id", Cluster: "own"}
	for _, kind := range []archive.Kind{archive.Start, archive.Writes, archive.Writes} {
		next := head.Next(kind)
		next.Tick += 100
		next, err := log.Append(ctx, &head, next, nil)
		require.NoError(t, err)
		head = next
		w, err := archive.Create(ctx, log.NewBase(head.Tick.End()))
		require.NoError(t, err)
		w.Log, w.Shards = head.Anchor(head.Tick), []archive.Shard{{Slots: archive.Ranges{{0, 16383}}}}
		require.NoError(t, w.Store(ctx, 0, strings.NewReader(emptyRDB)))
		_, err = w.Commit(ctx)
		require.NoError(t, err)
	}
	files := new(readOnlyFiles)
	log.Storage = files
	k := baseKeeper{log: log, events: new(EventLog), keepFor: time.Second}
	for range 3 {
		bases, err := log.Bases(ctx)
		require.NoError(t, err)
		require.ErrorIs(t, k.prune(ctx, bases, &head), fs.ErrPermission)
		require.Equal(t, emptyRDB, files.read.String())
	}
}
