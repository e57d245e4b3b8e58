package fastclock

import "os"

// hasCounter is true if the kernel keeps time with the counter, and so has found it constant and equal on all processors.
var hasCounter = func() bool {
	source, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	return err == nil && string(source) == "tsc\n"
}()

// cycles reads the time-stamp counter.
func cycles() uint64
