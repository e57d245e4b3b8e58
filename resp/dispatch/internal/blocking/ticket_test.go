package blocking

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
)

type idleOwner struct{ Owner }

func (idleOwner) TicketChanged() {}

// The reply function of Finish does not run for a closed connection, so it cannot release what the command holds.
func TestClientThatLeavesJustAfterFinishIsGone(t *testing.T) {
	calls := 0
	ticket := &Ticket{Client: &Client{Owner: idleOwner{}}, p: command.Park{Gone: func() { calls++ }}}
	ticket.state.Store(ended)
	ticket.Abandon()
	require.Equal(t, 1, calls)
}
