package metrics

import (
	"strconv"

	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/persist"
)

// Data is the keyspace, replication and persistence state of a data node.
type Data struct {
	Store   *store.Store
	Persist *persist.Manager
	Repl    func() repl.Status
}

func (d Data) collect(s sink) {
	for db := range d.Store.Databases() {
		if keys, expires := d.Store.VisibleCounts(db); keys > 0 || db == 0 {
			s.gauge("db_keys", "Keys in the database.", float64(keys), "db", strconv.Itoa(db))
			s.gauge("db_expiring_keys", "Keys that have a TTL.", float64(expires), "db", strconv.Itoa(db))
		}
	}
	s.flag("eviction_enabled", "1 if the node has an eviction policy or cache databases.", d.Store.EvictionScope().Policy != store.NoEviction)

	status := d.Repl()
	s.flag("is_primary", "1 on a primary, 0 on a replica.", !status.Replica)
	if status.Replica {
		s.flag("primary_link_up", "Whether the replica receives its primary's stream and has caught up.", status.LinkUp && !status.CatchingUp)
		s.flag("primary_sync_in_progress", "Whether the replica is receiving a full sync or catching up.", status.Syncing || status.LinkUp && status.CatchingUp)
	}

	aof := d.Persist.AOF.Info()
	s.flag("rdb_last_bgsave_ok", "0 if the last snapshot failed.", d.Persist.Saver.Info().LastBgsaveOK)
	s.flag("aof_last_write_ok", "0 if the last write to the append-only file failed.", aof.LastWriteOK)
	s.flag("aof_last_rewrite_ok", "0 if the last rewrite of the append-only file failed.", aof.LastRewriteOK)
	if aof.Enabled {
		s.gauge("aof_current_size_bytes", "Size of the append-only file.", float64(aof.CurrentSize))
	}
}
