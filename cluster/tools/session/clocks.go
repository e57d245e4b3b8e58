package session

import (
	"context"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
)

// readServer returns INFO server and the clock of the member id. The clock is zero if the reply has no time.
func (r *Remote) readServer(ctx context.Context, id string) (info Vitals, clock health.Clock, err error) {
	sent := time.Now()
	info, err = r.Info(ctx, "INFO", "server")
	if micros := info.Number("server_time_usec"); micros != 0 {
		clock = health.MeasureClock(id, r.Addr, time.UnixMicro(micros), sent, time.Since(sent))
	}
	return info, clock, err
}

func (c *Cluster) clockFindings() []health.Finding {
	return health.JudgeClocks(slices.DeleteFunc(slices.Clone(c.clocks), func(clock health.Clock) bool { return clock.ID == "" }))
}

// ClockWarnings names the wrong clocks, for a plan that gives keys to another node.
func (c *Cluster) ClockWarnings() (warnings []string) {
	for _, f := range c.clockFindings() {
		warnings = append(warnings, f.Summary+". "+f.Advice)
	}
	return warnings
}
