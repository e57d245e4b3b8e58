package node

import (
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/repl"
)

func (n *node) newStrict() *repl.Strict {
	if !n.strict {
		return nil
	}
	return &repl.Strict{
		Discard:  func() error { return n.mode.Submit(core.Admin{Kind: core.AdminDiscard}) },
		Replaced: n.files.DropProof,
		Durable:  func() bool { return n.commits.Fsync() },
	}
}
