package info

import (
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store/stat"
)

// registerClients takes gauges for the number of bus connections and of watched keys.
func (f *Frontend) registerClients(s *stat.Section, bus, watched func() int64) {
	s.Int("connected_clients", "connected clients, excluding replicas", stat.Gauge, func() int64 { return f.Server.Stats.Connected.Load() })
	s.Int("cluster_connections", "bus connections", stat.Gauge, bus)
	s.Int("maxclients", "", stat.Gauge, func() int64 { return f.Config.Now().MaxClients })
	s.Int("client_recent_max_input_buffer", "largest recent input buffer, bytes", stat.Gauge, func() int64 { in, _ := f.Server.RecentPeaks(); return in })
	s.Int("client_recent_max_output_buffer", "largest recent output buffer, bytes", stat.Gauge, func() int64 { _, out := f.Server.RecentPeaks(); return out })
	s.Int("blocked_clients", "clients parked by a blocking command or a pause", stat.Gauge, f.Dispatcher.Stats.Blocked.Load)
	s.Int("long_command_clients", "clients whose command continues between the requests of others", stat.Gauge, f.Dispatcher.Stats.Jobs.Load)
	s.Int("tracking_clients", "clients with client-side caching", stat.Gauge, f.trackingGauge((*tracking.Table).Clients))
	s.Int("pubsub_clients", "clients with subscriptions", stat.Gauge, f.Channels.Clients)
	s.Int("watching_clients", "clients with watched keys", stat.Gauge, f.Dispatcher.Stats.Watching.Load)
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
