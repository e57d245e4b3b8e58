// Package sample chooses the part of a large test matrix that CI runs. The choice is fixed, and covers each value of each dimension.
// Unless SEXTANT_TEST_SAMPLE is set, as it is by scripts/test.sh, every matrix runs whole.
package sample

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// Enabled reports whether matrices run in part.
func Enabled() bool { return os.Getenv("SEXTANT_TEST_SAMPLE") != "" }

// Includes reports whether a cell runs. A sample has one cell of each row, and covers every column unless there are fewer rows.
func Includes(row, column, columns int) bool { return !Enabled() || row%columns == column }

// Releases is proc.EachRelease, but a sample has only release first and the newest. It is for tests in which a release runs beside the
// current version. Tests of stored data use proc.EachRelease.
func Releases(t *testing.T, first string, test func(t *testing.T, version string)) {
	t.Helper()
	if !Enabled() {
		proc.EachRelease(t, first, test)
		return
	}
	for _, version := range slices.Compact([]string{first, NewestRelease(t)}) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			test(t, version)
		})
	}
}

// NewestRelease returns the version of the last release. The test's package must be directly below integration.
func NewestRelease(t *testing.T) string {
	t.Helper()
	list, err := os.ReadFile("../../scripts/releases.txt")
	require.NoError(t, err)
	version, _, _ := strings.Cut(proc.Tail(string(list), 1), " ")
	return version
}
