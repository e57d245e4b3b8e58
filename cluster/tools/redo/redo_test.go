package redo

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

func TestMain(m *testing.M) { proc.Main(m) }

// queueTarget answers only COMMAND.
type queueTarget struct {
	Target
	commands []resp.Value
	queued   []slot.Slot
}

func (q *queueTarget) Queue(_ context.Context, at slot.Slot, _ int, _ []string) error {
	q.queued = append(q.queued, at)
	return nil
}

func (q *queueTarget) Ask(_ context.Context, commands ...[]string) ([]resp.Value, error) {
	if len(commands[0]) > 1 {
		return nil, errors.ErrUnsupported
	}
	return q.commands, nil
}

func TestAStoreWithinOneSlotNeedsNoRoundTrip(t *testing.T) {
	target := &queueTarget{commands: proc.NewCluster(t).StartNodes(1)[0].Send([]string{"COMMAND"})}
	r, err := New(t.Context(), target, nil)
	require.NoError(t, err)
	for _, command := range []string{"SUNIONSTORE a a @", "ZUNIONSTORE a 2 a @ WEIGHTS 1 2", "COPY @ a DB 1", "BITOP OR a a @", "PFMERGE a @", "CMS.MERGE a 1 @"} {
		target.queued = nil
		require.NoError(t, r.Apply(t.Context(), 0, strings.Fields(strings.ReplaceAll(command, "@", "{a}1"))))
		require.ErrorIs(t, r.Apply(t.Context(), 0, strings.Fields(command)), errors.ErrUnsupported, command)
		require.Equal(t, []slot.Slot{slot.OfString("a")}, target.queued)
	}
	for _, command := range []string{"SORT a BY w* STORE a", "GEORADIUS a 1 1 1 m STORE b", "ZUNIONSTORE a 9 a", "ZUNIONSTORE a -1 a", "BITOP"} {
		require.ErrorIs(t, r.Apply(t.Context(), 0, strings.Fields(command)), errors.ErrUnsupported, command)
	}
}
