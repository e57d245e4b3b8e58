// Package sample chooses the part of a large test matrix that CI runs. The choice is fixed, and covers each value of each dimension.
// Unless SEXTANT_TEST_SAMPLE is set, as it is by scripts/test.sh, every matrix runs whole.
package sample

import (
	"os"
)

// Enabled reports whether matrices run in part.
func Enabled() bool { return os.Getenv("SEXTANT_TEST_SAMPLE") != "" }

// Includes reports whether a cell runs. A sample has one cell of each row, and covers every column unless there are fewer rows.
func Includes(row, column, columns int) bool { return !Enabled() || row%columns == column }
