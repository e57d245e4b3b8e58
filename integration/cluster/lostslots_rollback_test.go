//go:build integration

package cluster

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// A worker takes a job before the restore is interrupted. A rollback would put the job back.
func TestFailedRestoreOfLostSlotsKeepsTheClientsWrites(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3, "--save", ""), t.TempDir()
	g.formOurs(0)
	n := g.Nodes[0]
	n.Must("RPUSH", "{b}jobs", "first", "second")
	n.Must("SET", "{b}lost", 1)
	g.Tool("backup", n.Addr(), dir, "--max-pause", "10s")
	n.Must("DEL", "{b}lost")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var job string
	opts := session.Options{Progress: func(phase string, _, _ int) {
		if phase == "waiting for replicas" && job == "" { // all keys have been sent
			job = n.Do("LPOP", "{b}jobs")
			interrupt()
		}
	}}
	var refill backup.RestoreOptions
	refill.LostSlots.Add(slot.OfString("b"))
	refill.UndoDir = t.TempDir()
	plan, err := backup.PlanRestore(ctx, opts, n.Addr(), dir, refill)
	require.NoError(t, err)
	_, err = plan.Apply(ctx)
	require.Error(t, err)

	require.Equal(t, "first", job)
	require.Equal(t, "[second]", n.Do("LRANGE", "{b}jobs", 0, -1))
	require.Equal(t, "1", n.Do("GET", "{b}lost"))
}
