// Package soak separates the checks that need an idle machine from those that hold on any machine.
package soak

import (
	"os"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

// Enabled reports whether the test is part of a long run, which uses more data and measures promises about time.
func Enabled() bool { return os.Getenv("SEXTANT_SOAK") != "" }

// Limit returns how long a test waits for an event that the manual promises within a time. Only a long run enforces the promise.
func Limit(promised time.Duration) time.Duration {
	if Enabled() {
		return promised
	}
	return promised + proc.Patience
}
