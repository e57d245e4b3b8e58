package node

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// This file applies the defaults of appendonly and cluster-consistency at a start.

// deriveDefaults must run after the shared settings have been applied, and before anything reads the two directives.
func deriveDefaults(cfg *config.Config, log *logging.Log) error {
	if err := awaitPredecessor(cfg.Now()); err != nil {
		return err
	}
	wroteAOF := datadir.WroteAOF(cfg.Disk, fileSettings(cfg.Now()))
	if last := lastHolder(cfg.Now()); wroteAOF && !cfg.Embedded && last.isNeighborOf(cfg.Now()) {
		wroteAOF = false
		log.Warn("The AOF in this directory belongs to a server with other ports ({ports}), so this server neither loads nor writes it. "+
			"If it is this server's, set appendonly yes.", zap.String("ports", last.Ports))
	}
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

// chooseFiles decides whether the start loads the AOF.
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
	if err := datadir.CheckOwner(n.cfg.Disk, fileSettings(v)); err != nil { // its owner may be starting too, and must get the lock
		n.giveUpAOF(err)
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
