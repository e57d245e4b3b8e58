package archive

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPointNeedsTheDatabasesInArguments(t *testing.T) {
	l := newTestLog(t, "bw")
	body := l.NewBody()
	for _, command := range []string{"SWAPDB 1 2", "MOVE 9 3", "COPY 8 9 REPLACE DB 4", "SET 8 9"} {
		require.NoError(t, body.Add(&Record{Tick: 111, Argv: strings.Fields(command)}))
	}
	l.add(Writes, 1, body)
	p, err := l.Locate(t.Context(), Latest, anyBase, func(_, _ Tick) {})
	require.NoError(t, err)
	require.Equal(t, map[int]bool{0: true, 1: true, 2: true, 3: true, 4: true}, p.databases)
}

func TestALogLargerThanItsBaseIsAWarning(t *testing.T) {
	l := newTestLog(t, "bw")
	body := l.NewBody()
	require.NoError(t, body.Add(&Record{Tick: 111, Argv: []string{"SET", "k", strings.Repeat("v", largeLogBytes)}}))
	l.add(Writes, 1, body)
	for tick, warnings := range map[Tick]int{110: 0, 111: 1} {
		p, err := l.Locate(t.Context(), tick, anyBase, func(_, _ Tick) {})
		require.NoError(t, err)
		require.Len(t, p.Warnings, warnings)
	}
}

func TestLatestAfterAClockWasSetBack(t *testing.T) {
	_, err := newTestLog(t, "bwwwcww").Locate(t.Context(), Latest, anyBase, func(_, _ Tick) {})
	require.ErrorContains(t, err, "gap")

	l := newTestLog(t, "bwwwcbww")
	bases, err := l.Bases(t.Context())
	require.NoError(t, err)
	require.NoError(t, l.Prune(t.Context(), bases, l.head.Tick, l.head.Seq))
	p, err := l.Locate(t.Context(), Latest, anyBase, func(_, _ Tick) {})
	require.NoError(t, err)
	require.Equal(t, l.head.Seq, p.To.Seq)
}

// countingStorage counts the objects that are opened.
type countingStorage struct {
	localStorage
	opened atomic.Int64
}

func (s *countingStorage) Open(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	s.opened.Add(1)
	return s.localStorage.Open(ctx, path)
}

func TestAReplayDownloadsOnlyWhatThePointLacks(t *testing.T) {
	l, storage := newTestLog(t, "bwwww"), new(countingStorage)
	l.Storage = storage
	p, err := l.Locate(t.Context(), Latest, anyBase, func(_, _ Tick) {})
	require.NoError(t, err)
	middle, err := l.Header(t.Context(), p.To.Seq-2)
	require.NoError(t, err)
	l.add(Writes, 1, nil)
	replay := func() (downloads int64) {
		storage.opened.Store(0)
		records := int64(0)
		require.NoError(t, p.Each(t.Context(), func(*Record) error { records++; return nil }))
		require.Equal(t, p.Records, records)
		return storage.opened.Load()
	}
	require.Zero(t, replay())

	var seqs []int64
	for o, err := range p.After(t.Context(), l.Log, middle, l.head.Seq) {
		require.NoError(t, err)
		seqs = append(seqs, o.Seq)
	}
	require.Equal(t, []int64{4, 5, 6}, seqs)
	require.EqualValues(t, 1, storage.opened.Load())

	p.cache.stored.memory[len(p.cache.stored.memory)-1]++
	require.EqualValues(t, 1, replay(), "a damaged copy is downloaded again")
	p.Close()
	require.EqualValues(t, 4, replay())
}
