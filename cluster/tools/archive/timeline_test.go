package archive

import (
	"context"
	"io"
	"io/fs"
	"os"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// watchedStorage calls beforeRead before each listing and each opening of a file.
type watchedStorage struct {
	localStorage
	beforeRead func()
}

func (s watchedStorage) Open(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	s.beforeRead()
	return s.localStorage.Open(ctx, path)
}

func (s watchedStorage) List(ctx context.Context, dir string) ([]string, error) {
	s.beforeRead()
	return s.localStorage.List(ctx, dir)
}

// stallingStorage deletes a number of files and directories, one at a time, and then fails.
type stallingStorage struct {
	localStorage
	deletions *int
}

func (s stallingStorage) Delete(ctx context.Context, path string) error {
	names, _ := s.List(ctx, path) // a file has none
	for _, name := range names {
		if err := s.Delete(ctx, path+name); err != nil {
			return err
		}
	}
	*s.deletions--
	if *s.deletions < 0 {
		return &fs.PathError{Op: "delete", Path: path, Err: os.ErrDeadlineExceeded}
	}
	return s.localStorage.Delete(ctx, path)
}

// Retention makes each possible number of its deletions before each read of Verify.
func TestVerifyDoesNotReportRetentionAsDamage(t *testing.T) {
	original := newTestLog(t, "bwbwbw")
	for _, tick := range []Tick{105, 115, 125} {
		addShard(t, original.NewBase(tick.End()), "whole")
	}
	for deletions, finished := 1, false; !finished; deletions++ {
		for read, reached := int64(1), true; reached; read++ {
			l := Log{Location{Path: t.TempDir()}}
			require.NoError(t, os.CopyFS(l.Path, os.DirFS(original.Path)))
			pruner := Log{Location{Path: l.Path, Storage: stallingStorage{deletions: new(deletions)}}}
			bases, err := pruner.Bases(t.Context())
			require.NoError(t, err)
			var reads atomic.Int64
			l.Storage = watchedStorage{beforeRead: func() {
				if reads.Add(1) == read {
					finished = pruner.Prune(t.Context(), bases, original.head.Tick, original.head.Seq) == nil
				}
			}}
			timeline, err := l.Verify(t.Context(), func(b *Base) error {
				_, err := Open(t.Context(), b.At)
				return err
			}, func(_, _ int64) {})
			require.NoError(t, err, "%d deletions before read %d", deletions, read)
			require.Empty(t, timeline.Problems, "%d deletions before read %d", deletions, read)
			require.Len(t, timeline.Restorable, 1)
			assert.Equal(t, original.head.Tick.End(), timeline.Restorable[0].To)
			reached = reads.Load() >= read
		}
	}
}

// Each base takes so long to verify that retention deletes another one.
func TestVerifyChecksEachBaseOnceBesideRetention(t *testing.T) {
	l := newTestLog(t, "bwbwbwbwbwbwbwbw")
	horizon, verified := Tick(105), map[Tick]bool{}
	timeline, err := l.Verify(t.Context(), func(b *Base) error {
		require.False(t, verified[b.Tick])
		verified[b.Tick], horizon = true, horizon+10
		l.prune(horizon)
		_, err := readManifest(t.Context(), b.At)
		return err
	}, func(_, _ int64) {})
	require.NoError(t, err)
	assert.Empty(t, timeline.Problems)
	assert.Equal(t, []Window{{Tick(145).End(), l.head.Tick.End()}}, timeline.Restorable)
}

func TestVerifyStartsAgainIfRetentionReplacesAllBases(t *testing.T) {
	for replacements := range maxVerifications + 1 {
		l, left := newTestLog(t, "bw"), replacements
		timeline, err := l.Verify(t.Context(), func(*Base) error {
			left--
			if left >= 0 {
				l.play("wbw")
				l.prune(l.head.Tick)
			}
			return nil
		}, func(_, _ int64) {})
		if replacements == maxVerifications {
			require.ErrorContains(t, err, "longer --keep-for")
			return
		}
		require.NoError(t, err)
		assert.Empty(t, timeline.Problems)
		assert.Equal(t, []Window{{(l.head.Tick - 5).End(), l.head.Tick.End()}}, timeline.Restorable)
	}
}

func TestAReplayNamesRetention(t *testing.T) {
	l := newTestLog(t, "bwwbw")
	p, err := l.Locate(t.Context(), 110, anyBase, func(_, _ Tick) {})
	require.NoError(t, err)
	l.prune(l.head.Tick)
	assert.ErrorContains(t, p.Each(t.Context(), func(*Record) error { return nil }), "--keep-for has ended")
}
