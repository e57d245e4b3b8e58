package persist

import (
	"fmt"

	"github.com/sextantdb/sextant/store"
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

// readerWarning is a call of rdb.ReaderOptions.Warn.
type readerWarning struct {
	warning
	text string
}

func (e readerWarning) String() string { return "Loading RDB data: " + e.text }

// maxAlteredReports bounds the altered keys that one load names.
const maxAlteredReports = 10_000

// alteredKey reports a key whose value a load has changed.
type alteredKey struct {
	warning
	db          int
	key, change string
	last        bool
}

func (e alteredKey) String() string {
	text := fmt.Sprintf("Key %.200q in database %d is not loaded exactly: %s.", e.key, e.db, e.change)
	if e.last {
		text += " Further such keys are not logged: run sextant cluster verify-backup on the original file to list them."
	}
	return text
}

// ModuleOptions returns o with the handling of module data and newer versions, and the memory check for one load.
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
	o.AcceptNewer = l.o.AcceptNewer != nil && l.o.AcceptNewer()
	o.Warn = func(text string) { l.o.Listener(readerWarning{text: text}) }
	o.Reserve = l.o.GuardLoad()
	o.HideKeys = l.o.HideUserData != nil && l.o.HideUserData()
	altered := 0
	o.Altered = func(rec *rdb.Record) {
		altered++
		if o.HideKeys && altered == 1 {
			l.o.Listener(alteredKey{db: rec.DB, key: "*redacted*", change: "its JSON text changes", last: true})
		} else if !o.HideKeys && altered <= maxAlteredReports {
			l.o.Listener(alteredKey{db: rec.DB, key: string(rec.Key), change: rec.Altered, last: altered == maxAlteredReports})
		}
	}
	return o
}

// AdoptedValkey reports whether the Loader has read a file that Valkey wrote, or that continues one. Any goroutine.
func (l *Loader) AdoptedValkey() bool { return l.valkey.Load() }

// useDialect makes a file in the node's directory readable by Valkey, if valkey is set and returns true. A file without field expiry
// keeps the version that both Redis and Valkey read.
func (o *StreamOptions) useDialect(valkey func() bool, content store.Content) {
	o.Info.ValkeyDialect = valkey != nil && valkey()
	o.Valkey = o.Info.ValkeyDialect && content&store.ExpiringFields != 0
}

// versionFor returns the oldest RDB version that can hold content.
func versionFor(content store.Content) int {
	switch {
	case content&(store.ExpiringMembers|store.BlessedKeys) != 0:
		return rdb.VersionRedis812
	case content&store.ExpiringFields != 0:
		return rdb.VersionRedis74
	}
	return rdb.Version
}
