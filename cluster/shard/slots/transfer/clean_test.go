package transfer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

// endlessBacklog never has room.
type endlessBacklog struct{}

func (endlessBacklog) Covers(int, []byte) bool    { return true }
func (endlessBacklog) Overdue() bool              { return false }
func (endlessBacklog) Await(done <-chan struct{}) { <-done }

// changingGroups makes the cleaner refuse each step that it attempts.
type changingGroups struct{ Groups }

func (changingGroups) Changing() bool { return true }

func TestCleanerWaitsForABacklogUntilItsSliceEnds(t *testing.T) {
	keys, err := store.New(store.Options{})
	require.NoError(t, err)
	disp := dispatch.New(dispatch.Options{Table: testTable(t), Store: keys, ACL: acl.NewList()})
	disp.SetBacklog(endlessBacklog{})
	c := cleaner{Engine: &Engine{Deps: Deps{Groups: changingGroups{}}, disp: disp, lifetime: t.Context()}, units: disp.NewUnits()}
	emptied, progress := c.deleteKeys(t.Context(), &allSlots, nil)
	require.True(t, progress, "the cleaner attempted a step")
	require.True(t, emptied.Empty())
}
