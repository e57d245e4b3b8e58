//go:build !portable

package tsc

import "os"

// reliable reports whether the kernel keeps time with the counter. It does so only if the counter has a constant rate and is
// synchronized between processors.
func reliable() bool {
	source, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	return err == nil && string(source) == "tsc\n"
}

func counter() uint64
