package info

import (
	"strconv"

	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/stat"
)

func (n *Node) registerPersistence(s *stat.Section) {
	gauge := func(name, help string, f func() int64) { s.Int(name, help, stat.Gauge, f) }
	saver := stat.Sampled(s, func() persist.Info { return n.Persist.Saver.Info() })
	gauge("loading", "the data set is being loaded", func() int64 {
		return boolInt(n.Loading())
	})
	gauge("async_loading", "a full sync is being loaded beside the old data", func() int64 {
		return boolInt(n.Repl.Status().Beside)
	})
	saver.Int("current_cow_peak", "peak copy-on-write bytes of the running snapshot", stat.Gauge, func(i persist.Info) int64 { return i.PreImageBytesPeak })
	saver.Int("current_cow_size", "current copy-on-write bytes", stat.Gauge, func(i persist.Info) int64 { return i.PreImageBytes })
	gauge("current_cow_size_age", "", zero)
	saver.Float("current_fork_perc", "per cent of the running snapshot done", stat.Gauge, 2, func(i persist.Info) float64 { return i.Percent })
	saver.Int("current_save_keys_processed", "keys of the running snapshot written", stat.Gauge, func(i persist.Info) int64 { return i.KeysProcessed })
	saver.Int("current_save_keys_total", "keys of the running snapshot", stat.Gauge, func(i persist.Info) int64 { return i.KeysTotal })
	saver.Int("rdb_changes_since_last_save", "", stat.Gauge, func(i persist.Info) int64 { return i.ChangesSinceLastSave })
	gauge("rdb_bgsave_in_progress", "", func() int64 { return boolInt(n.Persist.Saving() || n.Repl.Saving()) })
	saver.Int("rdb_last_save_time", "Unix time", stat.Gauge, func(i persist.Info) int64 { return i.LastSaveTime })
	s.Text("rdb_last_bgsave_status", "", func() string {
		if !n.Persist.Saver.Info().LastBgsaveOK {
			return "err"
		}
		return "ok"
	})
	saver.Int("rdb_last_bgsave_time_sec", "", stat.Gauge, func(i persist.Info) int64 { return i.LastBgsaveSeconds })
	saver.Int("rdb_current_bgsave_time_sec", "", stat.Gauge, func(i persist.Info) int64 { return i.CurrentBgsaveSeconds })
	saver.Int("rdb_saves", "snapshots saved", stat.Count, func(i persist.Info) int64 { return i.Saves })
	s.OnReset(n.Persist.Saver.ResetStats)
	saver.Int("rdb_last_cow_size", "peak copy-on-write bytes of the last snapshot", stat.Gauge, func(i persist.Info) int64 { return i.LastPreImageBytes })
	gauge("rdb_last_load_keys_expired", "", func() int64 { return n.Persist.Loader.Last().Expired })
	gauge("rdb_last_load_keys_loaded", "", func() int64 { return n.Persist.Loader.Last().Keys })
	n.registerAOF(s)
	gauge("module_fork_in_progress", "", zero)
	gauge("module_fork_last_cow_size", "", zero)
	saver.Int("snapshot_retained_bytes", "deleted and flushed data that the running snapshot has yet to write", stat.Gauge, func(i persist.Info) int64 { return i.DetachedBytes })
	s.Int("snapshot_spilled_bytes", "output of full syncs that was queued on disk", stat.Count, n.Snapshots.Spilled)
	s.Int("snapshot_throttled_ms", "time for which writes waited at snapshot-memory-limit", stat.Count, func() int64 { return n.Snapshots.Throttled().Milliseconds() })
	saver.Int("rdb_saves_abandoned", "consecutive saves that were abandoned because writes waited for a stalled disk", stat.Gauge, func(i persist.Info) int64 { return i.Abandoned })
	gauge("disk_wait_ms", "age of the oldest unfinished call on the data files or the cluster state file", func() int64 {
		_, age := n.Disk.Oldest()
		return age.Milliseconds()
	})
	s.Rows("sizes of the append only file", n.aofSizes)
	s.Rows("progress of loading", func(emit func(name, value string)) {
		p := n.Persist.Loader.Progress()
		if !p.Loading {
			return
		}
		num := func(name string, v int64) { emit(name, strconv.FormatInt(v, 10)) }
		num("loading_start_time", p.StartUnix)
		num("loading_total_bytes", p.TotalBytes)
		num("loading_rdb_used_mem", p.UsedMemory)
		num("loading_loaded_bytes", p.LoadedBytes)
		emit("loading_loaded_perc", strconv.FormatFloat(p.Percent, 'f', 2, 64))
		num("loading_eta_seconds", p.ETASeconds)
	})
}

func (n *Node) registerAOF(s *stat.Section) {
	aof := stat.Sampled(s, func() persist.AOFInfo { return n.Persist.AOF.Info() })
	gauge := func(name, help string, f func(persist.AOFInfo) int64) { aof.Int(name, help, stat.Gauge, f) }
	status := func(name string, ok func(persist.AOFInfo) bool) {
		aof.Text(name, "", func(i persist.AOFInfo) string {
			if ok(i) {
				return "ok"
			}
			return "err"
		})
	}
	gauge("aof_enabled", "the append only file is on", func(i persist.AOFInfo) int64 { return boolInt(i.Enabled) })
	gauge("aof_rewrite_in_progress", "", func(i persist.AOFInfo) int64 { return boolInt(i.RewriteInProgress) })
	gauge("aof_rewrite_scheduled", "a rewrite waits for another snapshot", func(i persist.AOFInfo) int64 { return boolInt(i.RewriteScheduled) })
	gauge("aof_last_rewrite_time_sec", "", func(i persist.AOFInfo) int64 { return i.LastRewriteSeconds })
	gauge("aof_current_rewrite_time_sec", "", func(i persist.AOFInfo) int64 { return i.CurrentRewriteSeconds })
	status("aof_last_bgrewrite_status", func(i persist.AOFInfo) bool { return i.LastRewriteOK })
	aof.Int("aof_rewrites", "rewrites of the append only file", stat.Count, func(i persist.AOFInfo) int64 { return i.Rewrites })
	gauge("aof_rewrites_consecutive_failures", "", func(i persist.AOFInfo) int64 { return i.RewriteFailures })
	status("aof_last_write_status", func(i persist.AOFInfo) bool { return i.LastWriteOK })
	gauge("aof_last_cow_size", "peak copy-on-write bytes of the last AOF rewrite", func(i persist.AOFInfo) int64 { return i.LastPeakBytes })
	s.OnReset(n.Persist.AOF.ResetStats)
}

// aofSizes are the fields INFO has while the append only file is on.
func (n *Node) aofSizes(emit func(name, value string)) {
	i := n.Persist.AOF.Info()
	if !i.Enabled {
		return
	}
	num := func(name string, v int64) { emit(name, strconv.FormatInt(v, 10)) }
	num("aof_current_size", i.CurrentSize)
	num("aof_base_size", i.BaseSize)
	num("aof_pending_rewrite", boolInt(i.RewriteScheduled))
	num("aof_buffer_length", i.LagBytes)
	num("aof_pending_bio_fsync", i.PendingSync)
	num("aof_delayed_fsync", i.DelayedSyncs)
}
