package slotplan

import "time"

// TimeLeft estimates the time until total slots have moved, if moved slots are done after the current job's remaining time.
func TimeLeft(elapsed, job time.Duration, moved, total int) time.Duration {
	return job + (elapsed+job)/time.Duration(max(moved, 1))*time.Duration(max(total-moved, 0))
}
