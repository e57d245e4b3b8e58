//go:build integration

package oneserver

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func testLongCommandsThroughTheEndpoint(t *testing.T, c *cluster) {
	owner := c.Nodes[0]
	owner.Must("EVAL", `local attributes = '{"list":[' .. string.rep('1,', 1000) .. '1],"n":1}'
		for i = 1, 1000 do redis.call('VADD', KEYS[1], 'VALUES', 2, i, 500, i, 'EF', 8, 'SETATTR', attributes) end
		for i = 1, 40000 do redis.call('SADD', KEYS[2], 'm' .. i) end`, 2, "{06S}v", "{06S}set")
	search := strings.Fields("VSIM {06S}v ELE 7 TRUTH COUNT 1000 FILTER .n==1")
	want := proc.Text(owner.Send([]string{"MULTI"}, search, []string{"EXEC"})[2].Elems[0])
	restore := []string{"RESTORE", "{06S}copy", "0", owner.MustReply("DUMP", "{06S}set").Text()}
	for _, entry := range []*proc.Node{owner, c.at(0), c.at(1)} {
		var got []string
		for _, reply := range entry.Send(search, restore, []string{"SCARD", "{06S}copy"}, search, []string{"DEL", "{06S}copy"}) {
			got = append(got, proc.Text(reply))
		}
		require.Equal(t, []string{want, "OK", "40000", want, "1"}, got)
	}
	require.Regexp(t, "^calls=7,", proc.Field(owner.Must("INFO", "commandstats"), "cmdstat_vsim"))

	// The owner skips the rest of a slow batch, and the entry node sends it again.
	slow := []string{"EVAL", "for i = 1, 50000 do end return redis.call('INCR', KEYS[1])", "1", "{06S}n"}
	for i, reply := range c.at(1).Send(slices.Repeat([][]string{slow}, 200)...) {
		require.EqualValues(t, i+1, reply.Int)
	}
}

func TestFlushSpansRoundsAndFreesBeforeItsReply(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--enable-debug-command", "yes", "--save", "").Start()
	n.Must("DEBUG", "POPULATE", 500000)
	replies := n.Send([]string{"INFO"}, []string{"FLUSHALL"}, []string{"INFO"})
	number := func(reply int, field string) int {
		v, err := strconv.Atoi(proc.Field(replies[reply].Text(), field))
		require.NoError(t, err)
		return v
	}
	require.Greater(t, number(2, "eventloop_cycles"), number(0, "eventloop_cycles")+2)
	require.Zero(t, number(2, "lazyfree_pending_objects"))
}
