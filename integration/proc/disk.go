package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// RequireStrace skips a test that calls SlowDisks if strace does not work.
func RequireStrace(t testing.TB) {
	t.Helper()
	if out, err := Run("strace", "-o", os.DevNull, "true"); err != nil {
		t.Skipf("cannot run strace: %v %s", err, out)
	}
}

// SlowDisks delays every fsync of the nodes until undo is called or they exit. A node can have only one such delay at a time.
func SlowDisks(delay time.Duration, nodes ...*Node) (undo func()) {
	var tracers []*Process
	for _, n := range nodes {
		tracer := Prepare(n.T, "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(n.PID()), "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()))
		tracer.Start()
		tracers = append(tracers, tracer)
	}
	for i, tracer := range tracers {
		nodes[i].Await("strace attaches", func() bool { return strings.Contains(tracer.Out.String(), " attached") })
	}
	return func() {
		for _, tracer := range tracers {
			tracer.Kill()
		}
	}
}
