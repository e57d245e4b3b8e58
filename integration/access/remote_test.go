//go:build integration

package access

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

// Protected mode and the bus's address rules refuse only callers that are not on a loopback address.
func TestNoSettingWaivesACredentialOfARemoteCaller(t *testing.T) {
	t.Parallel()
	if proc.Isolated(t) {
		checkAllSettings(t, proc.IsolatedAddress)
	}
}
