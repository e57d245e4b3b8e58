package node

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// This file identifies the data files, and keeps the shutdown record true to them.

// fileStamp is shard.Files.Stamp.
func (n *Node) fileStamp(v *Values) (string, error) {
	if v.AppendOnly {
		return n.aof.Stamp(), nil
	}
	st, err := os.Stat(v.Path(v.DBFilename))
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%d %d\n", st.Size(), st.ModTime().UnixNano()), nil
}

// fingerprint is shard.Files.Fingerprint: a hash of each file's size and of the bytes at both ends.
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

// inspectFiles describes the data files to the shard controller, before they are loaded.
func (n *Node) inspectFiles(v *Values) shard.Config {
	cfg := shard.Config{Cluster: v.ClusterEnabled, Strict: n.strict, ReadOnly: v.ReplicaReadOnly}
	last, files := n.lastRun.read(v), shard.Files{AppendOnly: v.AppendOnly, HasAOF: n.loadsAOF(v)}
	files.Stamp, _ = n.fileStamp(v) // the load reports errors
	if last.Departure != nil {
		files.Fingerprint, _ = n.fingerprint(v)
	}
	switch cfg.Recovery = shard.Recover(cfg, last, files); {
	case cfg.Recovery.RestoredFrom != 0:
		n.log.Warning("The data files were replaced after the last shutdown. Attempting a restore of this shard.")
	case cfg.Recovery.Replaced:
		n.log.Warning("The data files were replaced after the last shutdown, but this node was a replica: its primary's data will overwrite them.")
	}
	if cfg.Cluster {
		cfg.Files = n.peekPosition(v, cfg.Recovery.Offset)
	}
	return cfg
}

// stampFiles records after a final save that the data files are complete.
func (n *Node) stampFiles(v *Values) error {
	stamp, err := n.fileStamp(v)
	if err != nil {
		return err
	}
	return n.lastRun.setProof(v, stamp)
}

// recordDeparture must run after the last write to the data files.
func (n *Node) recordDeparture(d shard.Departure) {
	v := n.cfg.Now()
	fingerprint, err := n.fingerprint(v)
	if err == nil {
		d.AppendOnly, d.Fingerprint = v.AppendOnly, fingerprint
		err = n.lastRun.add(v, func(r *shard.Record) { r.Departure = &d })
	}
	if err != nil {
		n.log.Warn("Cannot write the shutdown record, so replaced data files will not count as a restore: {error}", zap.Error(err))
	}
}

// renewProof drops the proof, or replaces it with shard.ProofAlways. At startup it runs just before the
// node acknowledges writes, so a failed start keeps the proof.
func (n *Node) renewProof(v *Values) error {
	if n.syncsAlways(v) {
		if err := n.lastRun.setProof(v, shard.ProofAlways); !diskFull(err) {
			return err
		}
	}
	return n.lastRun.dropProof(v)
}

// markAlways sets shard.ProofAlways after a policy change, once all earlier writes are on disk. If the policy
// changes again or the AOF is restarted during the flush, the proof stays dropped.
func (n *Node) markAlways() {
	drops := n.lastRun.proofDrops.Load()
	v := n.cfg.Now()
	if !n.syncsAlways(v) || n.aof.Flush(true) != nil {
		return
	}
	if err := n.lastRun.setProofUnlessDropped(v, shard.ProofAlways, drops); err != nil {
		n.log.Warn("{error}", zap.Error(err))
	}
}

// syncsAlways reports whether appendfsync always applies to a complete AOF. The directive alone does not show
// that: it is set before the AOF is enabled, and while the node loads or has damaged files.
func (n *Node) syncsAlways(v *Values) bool {
	_, enabled := n.aof.Fsynced()
	return enabled && v.AppendOnly && v.AppendFsync == FsyncAlways && !n.aof.Waiting()
}

// changeDir applies CONFIG SET dir. It drops the proof in both directories, since neither is current.
func (n *Node) changeDir(old, v *Values) error {
	if !n.cfg.Embedded {
		if err := os.Chdir(v.Dir); err != nil {
			return config.Strerror(err)
		}
	}
	if old.AppendOnly && v.AppendOnly {
		n.log.Warn("The AOF stays in {dir} until appendonly is turned off and on again. Do that before restarting with the new dir.",
			zap.String("dir", old.Dir))
	}
	if v.ClusterEnabled {
		n.log.Warn("{file} stays in {dir}. Stop the node and move the file before restarting with the new dir.",
			zap.String("file", v.ClusterConfigFile), zap.String("dir", old.Dir))
	}
	return errors.Join(n.lastRun.dropProof(old), n.lastRun.dropProof(v))
}
