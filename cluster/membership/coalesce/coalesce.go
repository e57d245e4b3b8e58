// Package coalesce aligns the periodic timers of a process. A timer that fires alone wakes three threads of an idle process, which
// costs more than most periodic work.
package coalesce

import "time"

var epoch = time.Now()

// Next returns the time until the next multiple of period, counted from an instant that all callers share. It is in (0, period].
func Next(period time.Duration) time.Duration {
	return period - (time.Since(epoch)%period+period)%period // the clock of a test can be before epoch
}
