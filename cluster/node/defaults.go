package node

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/store/aof"
)

// This file applies the defaults of appendonly and cluster-consistency at a start.

// deriveDefaults must run after the shared settings have been applied, and before anything reads the two directives.
func deriveDefaults(cfg *config.Config, log *logging.Log) error {
	if err := awaitPredecessor(cfg.Now()); err != nil {
		return err
	}
	wroteAOF := datadir.WroteAOF(cfg.Disk, fileSettings(cfg.Now()))
	cfg.Change(func(v *config.Values) { config.DeriveDefaults(v, wroteAOF) })
	v := cfg.Now()
	choice := func(name, reason string) {
		log.Info("Using {directive} {value}, {reason}.",
			zap.String("directive", name), zap.String("value", cfg.Get([][]byte{[]byte(name)})[0].Value), zap.String("reason", reason))
	}
	choice("appendonly", config.AppendOnlyReason(v))
	if v.ClusterEnabled {
		choice("cluster-consistency", config.ConsistencyReason(v))
	}
	return nil
}

// predecessorPatience is how long a start waits for the previous process to release the AOF, which it does after it has closed its ports.
const predecessorPatience = 2 * time.Second

// listenAddresses tells the servers apart that share a directory.
func listenAddresses(v *config.Values) string {
	return fmt.Sprintln(v.Bind, v.Port, v.TLSPort, v.UnixSocket)
}

// awaitPredecessor keeps a start from taking its own previous process for a second server, and from ignoring the data in the AOF.
func awaitPredecessor(v *config.Values) error {
	deadline := time.Now().Add(predecessorPatience)
	for !v.Explicit.AppendOnly && aof.LockedBy(v.Dir, v.AppendDirname, v.AppendFilename, listenAddresses(v)) {
		if time.Now().After(deadline) {
			return fmt.Errorf("Address already in use: a server on %s is still running in %s", clientAddr(v), v.Dir)
		}
		time.Sleep(10 * time.Millisecond) // flock has no timeout
	}
	return nil
}

// chooseFiles locks the AOF, and decides whether the start loads it.
func (n *node) chooseFiles() error {
	err := n.files.ChooseFiles()
	if errors.Is(err, datadir.ErrNoDefaultAOF) {
		n.giveUpAOF(err)
		return n.files.ChooseFiles()
	}
	return err
}

// lockAOFAtStart fails if another server writes an AOF that this one needs.
func (n *node) lockAOFAtStart() error {
	v := n.cfg.Now()
	if !v.AppendOnly {
		return nil
	}
	err := lockAOF(&n.aofLock, v, n.log)
	if err != nil && fileSettings(v).MayForgoAOF() {
		n.giveUpAOF(fmt.Errorf("%w: %w", datadir.ErrNoDefaultAOF, err))
		return nil
	}
	return err
}

// giveUpAOF lets the start continue without the default AOF. REQUIRES: that AOF has not been opened.
func (n *node) giveUpAOF(reason error) {
	n.cfg.Change(func(v *config.Values) { v.AppendOnly = false })
	n.aofLock.Release()
	finding := &health.Finding{
		Code: "no-aof", Severity: health.Warning, Summary: "a crash loses the writes since the last snapshot, because " + reason.Error(),
		Advice: "Remove the cause and restart the server, or accept the risk with appendonly no.",
	}
	n.noAOF.Store(finding)
	n.log.Warn("WARNING: {problem}. {advice}", zap.String("problem", finding.Summary), zap.String("advice", finding.Advice))
}

// noAOFFindings reports a default AOF that the start has given up, until the operator sets appendonly.
func (n *node) noAOFFindings() []health.Finding {
	if v, finding := n.cfg.Now(), n.noAOF.Load(); finding != nil && !v.Explicit.AppendOnly && !v.AppendOnly {
		return []health.Finding{*finding}
	}
	return nil
}
