package info

import (
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store/stat"
)

// registerClients takes gauges for the number of bus connections and of watched keys.
func (f *Frontend) registerClients(s *stat.Section, bus, watched func() int64) {
	s.Int("connected_clients", "connected clients, excluding replicas", stat.Gauge, func() int64 { return f.Server.Stats.Connected.Load() })
	s.Int("cluster_connections", "bus connections", stat.Gauge, bus)
	s.Int("maxclients", "", stat.Gauge, func() int64 { return f.Config.Now().MaxClients })
	now := stat.Sampled(s, f.sumClients)
	now.Int("client_recent_max_input_buffer", "largest input buffer now, bytes", stat.Gauge, func(c clientTotals) int64 { return c.largestIn })
	now.Int("client_recent_max_output_buffer", "largest output buffer now, bytes", stat.Gauge, func(c clientTotals) int64 { return c.largestOut })
	s.Int("blocked_clients", "clients parked by a blocking command or a pause", stat.Gauge, f.Dispatcher.Stats.Blocked.Load)
	s.Int("tracking_clients", "clients with client-side caching", stat.Gauge, f.trackingGauge((*tracking.Table).Clients))
	s.Int("pubsub_clients", "clients with subscriptions", stat.Gauge, f.Channels.Clients)
	now.Int("watching_clients", "clients with watched keys", stat.Gauge, func(c clientTotals) int64 { return c.watching })
	s.Int("clients_in_timeout_table", "parked clients with a time limit", stat.Gauge, f.Dispatcher.Stats.BlockedInTime.Load)
	s.Int("total_watched_keys", "keys under WATCH", stat.Gauge, watched)
	s.Int("total_blocking_keys", "keys that clients wait for", stat.Gauge, f.Dispatcher.Stats.BlockingKeys.Load)
	s.Int("total_blocking_keys_on_nokey", "keys whose deletion unblocks a client", stat.Gauge, f.Dispatcher.Stats.BlockingKeysOnNoKey.Load)
	s.Text("paused_actions", "which commands are paused: none, write or all", func() string {
		mode, _ := f.Dispatcher.Paused()
		return [...]string{0: "none", dispatch.PauseWrites: "write", dispatch.PauseAll: "all"}[mode]
	})
}

func (f *Frontend) trackingGauge(of func(*tracking.Table) int64) func() int64 {
	return func() int64 { return of(f.Dispatcher.Tracking()) }
}

// clientTotals aggregates over all clients.
type clientTotals struct{ largestIn, largestOut, watching int64 }

func (f *Frontend) sumClients() (all clientTotals) {
	f.Dispatcher.Each(func(s *session.Session, c *server.Conn) bool {
		b := c.Numbers()
		all.largestIn, all.largestOut = max(all.largestIn, b.Qbuf), max(all.largestOut, b.Obl+b.Omem)
		if s.Watching() > 0 {
			all.watching++
		}
		return true
	})
	return all
}
