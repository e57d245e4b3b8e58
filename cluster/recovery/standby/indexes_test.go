package standby

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
)

func TestADelayedFollowerChangesNoIndex(t *testing.T) {
	first, reloaded, promoted := Role{Epoch: 1, State: Standby}, Role{Epoch: 2, State: Standby}, Role{Epoch: 3, State: Active}
	d := shared.State{}.Edit()
	for i, step := range []struct {
		now, sender Role
		seq         int64
		sent, want  string
		err         error
	}{
		{first, first, 5, "a", "a", nil},
		{first, first, 6, "", "", nil},
		{first, first, 5, "a", "", nil},
		{reloaded, reloaded, 0, "b", "b", nil},
		{reloaded, first, 7, "c", "b", ErrRoleChanged},
		{promoted, reloaded, 8, "c", "b", ErrRoleChanged},
		{promoted, promoted, 8, "c", "b", ErrRoleChanged},
	} {
		require.Equal(t, step.err, SetIndexes(d, step.now, &Batch{Role: step.sender, To: Position{Seq: step.seq}}, step.sent), i)
		stored, _ := d.Get(shared.Search, shared.SearchEntry)
		require.EqualValues(t, step.want, stored.Value, i)
	}
}
