package archive

import (
	"strings"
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
