package node

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// Restore detection. A cluster node records a fingerprint of its data files at a clean shutdown.
// If they differ at the next start, an operator has replaced them; cluster/core decides what follows.

// shutdownRecord is the content of <cluster-config-file>.shutdown.
type shutdownRecord struct {
	AppendOnly  bool   `json:"appendonly"`
	Fingerprint string `json:"fingerprint"`
	Led         uint64 `json:"led"`       // the epoch in which the node led when the shutdown began; 0 on a replica
	Unchanged   uint64 `json:"unchanged"` // core.Local.Unchanged
	Offset      int64  `json:"offset"`    // the final replication offset, including the PINGs that an AOF omits
}

// restoreState is safe for concurrent use.
type restoreState struct {
	from      atomic.Uint64                  // core.Boot.RestoredFrom, until the node has a role again
	inherited atomic.Pointer[inheritance]    // nil once the node has written or follows another
	atExit    atomic.Pointer[shutdownRecord] // set by a clean shutdown
	ledIn     atomic.Uint64                  // core.Boot.LedIn
	offset    atomic.Int64                   // shutdownRecord.Offset, if the data files are complete
	truncated atomic.Bool                    // core.Local.Truncated
}

// inheritance is core.RoleChange.Unchanged, and the store's change count at the promotion.
type inheritance struct {
	epoch   uint64
	changes int64
}

func shutdownRecordPath(v *Values) string { return v.Path(v.ClusterConfigFile) + ".shutdown" }

// fingerprint identifies the data files by size and by the bytes at both ends, so that a copied
// directory keeps its fingerprint. It is empty if there is no data file.
func (n *Node) fingerprint(v *Values) (string, error) {
	var paths []string
	if v.AppendOnly {
		paths = n.aof.Paths()
	}
	if len(paths) == 0 { // an RDB file is also loaded in place of a missing AOF
		paths = []string{v.Path(v.DBFilename)}
	}
	h := sha256.New()
	for _, path := range paths {
		if err := sampleFile(h, path); errors.Is(err, fs.ErrNotExist) {
			return "", nil
		} else if err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

func sampleFile(w io.Writer, path string) error {
	const sampleBytes = 64 << 10
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	fmt.Fprintln(w, info.Size())
	_, err = io.Copy(w, io.MultiReader(io.NewSectionReader(f, 0, sampleBytes), io.NewSectionReader(f, max(0, info.Size()-sampleBytes), sampleBytes)))
	return err
}

// recordShutdown must run after the last write to the data files.
func (n *Node) recordShutdown() {
	if r := n.restore.atExit.Load(); r != nil {
		if err := n.writeShutdownRecord(n.cfg.Now(), *r); err != nil {
			n.log.Warn("Cannot write the shutdown record, so replaced data files will not count as a restore: {error}", zap.Error(err))
		}
	}
}

func (n *Node) writeShutdownRecord(v *Values, r shutdownRecord) (err error) {
	if r.Fingerprint, err = n.fingerprint(v); err != nil {
		return err
	}
	r.AppendOnly = v.AppendOnly
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return os.WriteFile(shutdownRecordPath(v), append(text, '\n'), 0o644)
}

// detectRestore compares the data files with the shutdown record, before they are loaded.
// A missing or torn record means that there was no clean shutdown.
func (n *Node) detectRestore(v *Values) {
	var r shutdownRecord
	text, err := os.ReadFile(shutdownRecordPath(v))
	if err != nil || json.Unmarshal(text, &r) != nil {
		return
	}
	now, err := n.fingerprint(v)
	switch {
	case err != nil || now == "" || r.AppendOnly != v.AppendOnly:
	case now == r.Fingerprint:
		n.restore.ledIn.Store(r.Led)
		if n.cleanStart {
			n.restore.offset.Store(r.Offset)
		}
		n.restore.inherited.Store(&inheritance{epoch: r.Unchanged})
	case r.Led != 0:
		n.log.Warning("The data files were replaced after the last shutdown. Attempting a restore of this shard.")
		n.cleanStart = false
		n.restore.from.Store(r.Led)
	default:
		n.log.Warning("The data files were replaced after the last shutdown, but this node was a replica: its primary's data will overwrite them.")
		n.cleanStart = false
	}
}

// restoreLoaded runs after the load, before the node writes to its data files.
func (n *Node) restoreLoaded(v *Values) error {
	if i := n.restore.inherited.Load(); i != nil {
		n.inherit(i.epoch)
	}
	if n.restore.from.Load() != 0 && !n.restore.truncated.Load() {
		return nil // the restore must survive a restart until it is decided
	}
	return removeShutdownRecord(v)
}

func removeShutdownRecord(v *Values) error { return removeDurably(shutdownRecordPath(v)) }

func (n *Node) inherit(epoch uint64) {
	n.restore.inherited.Store(&inheritance{epoch, n.store.Stats().Changes})
}

// restoreFollowsRole runs before the data side takes a new role.
func (n *Node) restoreFollowsRole(r core.RoleChange) {
	switch following := r.IP != ""; {
	case following:
		n.restore.inherited.Store(nil)
	case r.Role == topology.RoleReplica:
		return // the election is still open
	case n.repl.IsReplica():
		n.inherit(r.Unchanged)
	}
	if n.restore.from.Swap(0) != 0 {
		if err := removeShutdownRecord(n.cfg.Now()); err != nil {
			n.log.Warn("Cannot remove the shutdown record: {error}", zap.Error(err))
		}
	}
}

// unchangedAfter is core.Local.Unchanged.
func (n *Node) unchangedAfter() uint64 {
	i := n.restore.inherited.Load()
	if i == nil || n.loading() {
		return 0
	}
	if i.changes != n.store.Stats().Changes {
		n.restore.inherited.CompareAndSwap(i, nil)
		return 0
	}
	return i.epoch
}
