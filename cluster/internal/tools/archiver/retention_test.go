package archiver

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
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
