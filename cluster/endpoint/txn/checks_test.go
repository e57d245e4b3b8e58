package txn

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChecksJoinWithinOneCommandAndDatabase(t *testing.T) {
	call := func(db int, text string) Call { return Call{DB: db, Argv: bytes.Fields([]byte(text))} }
	shared := call(1, "MSET c 3 unused unused")
	var p part
	for _, op := range []Op{
		{Call: call(0, "MSET a 1"), Joins: true},
		{Call: call(0, "MSET b 2"), Joins: true},
		{Call: Call{DB: 1, Argv: shared.Argv[:3]}, Joins: true},
		{Call: call(1, "MSET d 4"), Joins: true},
		{Call: call(1, "MSET e 5")},
		{Call: call(1, "MSET f 6"), Joins: true},
	} {
		p.addCheck(op)
	}
	require.Equal(t, []Call{call(0, "MSET a 1 b 2"), call(1, "MSET c 3 d 4"), call(1, "MSET e 5"), call(1, "MSET f 6")}, p.lock.Checks)
	require.Equal(t, call(1, "MSET c 3 unused unused"), shared)
}
