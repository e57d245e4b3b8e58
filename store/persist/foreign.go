package persist

import (
	"fmt"

	"github.com/sextantdb/sextant/store/rdb"
)

// SkippedModuleData reports an auxiliary record of a module, or the first key of a module's type, that a load has left out.
type SkippedModuleData struct {
	warning
	Module string
	Keys   bool
}

func (e SkippedModuleData) String() string {
	if e.Keys {
		return fmt.Sprintf("Skipping the keys of module type '%s', as rdb-skip-module-keys allows. The next save drops them.", e.Module)
	}
	return fmt.Sprintf("Skipping the auxiliary RDB data of module type '%s': that module is not supported", e.Module)
}

// ModuleOptions returns o with the handling of module data for one load.
func (l *Loader) ModuleOptions(o rdb.ReaderOptions) rdb.ReaderOptions {
	const maxReports = 100
	reported := map[SkippedModuleData]bool{}
	o.SkipModuleKeys = l.o.SkipModuleKeys != nil && l.o.SkipModuleKeys()
	o.SkippedModule = func(m rdb.ModuleData) {
		if e := (SkippedModuleData{Module: m.Module, Keys: m.IsKey}); !reported[e] && len(reported) < maxReports {
			reported[e] = true
			l.o.Listener(e)
		}
	}
	return o
}

// AdoptedValkey reports whether the Loader has read a file that Valkey wrote, or that continues one. Any goroutine.
func (l *Loader) AdoptedValkey() bool { return l.valkey.Load() }

// useDialect makes a file in the node's directory readable by Valkey, if valkey is set and returns true. A file without field expiry
// keeps the version that both Redis and Valkey read.
func (o *StreamOptions) useDialect(valkey func() bool, timedFields bool) {
	o.Info.ValkeyDialect = valkey != nil && valkey()
	o.Valkey = o.Info.ValkeyDialect && timedFields
}
