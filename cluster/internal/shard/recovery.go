package shard

// Recovery is what the last shutdown proves about the data files. The zero value describes a crash.
type Recovery struct {
	Complete     bool   // core.Boot.DataComplete
	RestoredFrom uint64 // core.Boot.RestoredFrom
	LedIn        uint64 // core.Boot.LedIn
	Unchanged    uint64 // core.Local.Unchanged at the shutdown
}
