package node

import (
	"io"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// CompatVersion is the Redis version of the data files and of replication. Clients see the directive reported-redis-version.
const CompatVersion = config.CompatVersion

// ReportedVersion is the default of reported-redis-version.
const ReportedVersion = config.ReportedVersion

// Load parses redis-server style arguments: "[/path/to/redis.conf] [--directive value ...] [-]".
// A "-" reads more directives from stdin, and --sentinel selects Sentinel mode. Relative paths are
// resolved against cwd, which is also the default for dir. Any error is a *config.FatalError.
func Load(args []string, cwd string, stdin io.Reader) (*config.Config, error) {
	return config.Load(args, cwd, stdin)
}
