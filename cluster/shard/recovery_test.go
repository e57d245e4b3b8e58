package shard

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecover(t *testing.T) {
	led := &Departure{Fingerprint: "f", Led: 3, Unchanged: 2, Offset: 9}
	rdb, aof := Files{Stamp: "s", Fingerprint: "f"}, Files{AppendOnly: true, HasAOF: true, Stamp: "t", Fingerprint: "g"}
	for _, tc := range []struct {
		name string
		cfg  Config
		last Record
		now  Files
		want Recovery
	}{
		{"crash", clustered, Record{}, rdb, Recovery{}},
		{"crash without files", clustered, Record{}, Files{}, Recovery{}},
		{"clean shutdown", clustered, Record{"s", led}, rdb, Recovery{Complete: true, LedIn: 3, Unchanged: 2, Offset: 9}},
		{"killed after the final save", clustered, Record{Proof: "s"}, rdb, Recovery{Complete: true}},
		{"NOSAVE", clustered, Record{"", led}, rdb, Recovery{LedIn: 3, Unchanged: 2}},
		{"copied directory", clustered, Record{"old", led}, rdb, Recovery{LedIn: 3, Unchanged: 2}},
		{"a primary's files were replaced", clustered, Record{"s", led}, Files{Stamp: "s", Fingerprint: "x"}, Recovery{Replaced: true, RestoredFrom: 3}},
		{"a replica's files were replaced", clustered, Record{"s", &Departure{Fingerprint: "x"}}, rdb, Recovery{Replaced: true}},
		{"files were added to a node without any", clustered, Record{"", &Departure{Led: 3}}, rdb, Recovery{Replaced: true, RestoredFrom: 3}},
		{"files were deleted", clustered, Record{"s", led}, Files{}, Recovery{}},
		{"appendonly was switched", clustered, Record{"s", led}, aof, Recovery{}},
		{"the first AOF is yet to be written", clustered, Record{"s", led}, Files{AppendOnly: true, Stamp: "s", Fingerprint: "f"},
			Recovery{Complete: true, LedIn: 3, Unchanged: 2, Offset: 9}},
		{"standalone", standalone, Record{"t", led}, aof, Recovery{Complete: true}},
		{"always, strict", strict, Record{Proof: ProofAlways}, aof, Recovery{Complete: true}},
		{"always, async", clustered, Record{Proof: ProofAlways}, aof, Recovery{}},
		{"always, but the AOF is gone", strict, Record{Proof: ProofAlways}, Files{AppendOnly: true}, Recovery{}},
		{"always, but the AOF is off", strict, Record{Proof: ProofAlways}, Files{HasAOF: true}, Recovery{}},
	} {
		require.Equal(t, tc.want, Recover(tc.cfg, tc.last, tc.now), tc.name)
	}
}
