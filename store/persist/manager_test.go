package persist

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSaveDoesNotOvertakeAnAcceptedBGSave(t *testing.T) {
	m := &Manager{pending: true} // the BGSAVE's goroutine has not run yet
	require.ErrorIs(t, m.Save(t.Context()), ErrInProgress)
}
