package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/store/rdb"
)

// valkeyDialect reports whether the node's files encode hash field expiry as Valkey does.
func (n *node) valkeyDialect() bool {
	dialect := n.cfg.Now().RDBDialect
	return dialect == config.DialectValkey || dialect == config.DialectAuto && n.loader.AdoptedValkey()
}

func acceptsNewerRDB(cfg *config.Config) func() bool {
	return func() bool { return cfg.Now().RDBVersionCheck == config.VersionRelaxed }
}

// moduleTarget treats the module data in a full sync like that in a file.
type moduleTarget struct {
	repl.Target
	n *node
}

func (t moduleTarget) Reading() rdb.ReaderOptions {
	return t.n.loader.ModuleOptions(t.Target.Reading())
}
