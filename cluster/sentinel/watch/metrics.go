package watch

import (
	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/store/stat"
)

// Summary returns the state of the monitored primaries. Any goroutine may call it.
func (w *Watcher) Summary() (sum sentinel.Summary) {
	w.look(func(m *sentinel.Machine, now sentinel.Millis) { sum = m.Summary(now) })
	return sum
}

// registerMetrics adds one series for each monitored primary and figure.
func (w *Watcher) registerMetrics(s *stat.Section) {
	type primary = sentinel.PrimarySummary
	gauge := func(name, help string, value func(primary) int64) {
		s.Labelled("sentinel_primary_"+name, help, stat.Gauge, "primary", func(emit func(string, float64)) {
			for _, p := range w.Summary().Primaries {
				emit(p.Name, float64(value(p)))
			}
		})
	}
	gauge("up", "Whether the primary answers this Sentinel.", func(p primary) int64 { return flag(p.Status == "ok") })
	gauge("objectively_down", "Whether a quorum of Sentinels agrees that the primary is down.", func(p primary) int64 { return flag(p.Status == "odown") })
	gauge("failover_in_progress", "Whether this Sentinel is running a failover.", func(p primary) int64 { return flag(p.FailingOver) })
	gauge("quorum_ok", "Whether enough Sentinels are reachable for a failover.", func(p primary) int64 { return flag(p.CanFailOver) })
	gauge("replicas", "Known replicas.", func(p primary) int64 { return int64(p.Replicas) })
	gauge("replicas_up", "Replicas that answer this Sentinel.", func(p primary) int64 { return int64(p.UsableReplicas) })
	gauge("sentinels", "Known Sentinels, including this one.", func(p primary) int64 { return int64(p.Sentinels) })
}
