package sim

import (
	"runtime/debug"
	"testing"
)

// The simulations make much garbage and keep little, so the default pace of the collector wastes CPU time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}
