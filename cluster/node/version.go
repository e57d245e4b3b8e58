package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// Release returns the version of Sextant.
func Release() string { return config.Version }
