package backup

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
)

func TestOnlyAPingMayFollowASnapshot(t *testing.T) {
	for _, c := range []struct {
		history string
		argv    []string
		valid   bool
	}{{"h", []string{"PING"}, true}, {"other", []string{"PING"}, false}, {"h", []string{"DEL", ""}, false}, {"h", []string{"FLUSHDB"}, false}} {
		at, end := follow.Position{History: "h", Offset: 100}, 100+len(resp.AppendCommandStrings(nil, c.argv...))
		require.Equal(t, c.valid, unwrittenSince(at, session.Vitals{"master_replid": c.history, "master_repl_offset": strconv.Itoa(end)}), c)
	}
}
