package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// An upgrade restarts the nodes of an async shard in strict mode. The replica is still a member, but may lack the primary's last writes.
func TestStrictRestartKeepsTheWritesOfAnAsyncPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		final          int64 // announced by the primary; 0 if it crashed
		loads, elected bool
	}{
		"the replica has the final position": {final: 100, elected: true},
		"the replica is behind":              {final: 101},
		"the primary has crashed":            {},
		"the primary loads slowly":           {final: 101, loads: true},
	} {
		t.Run(name, func(t *testing.T) {
			n, primary, replica := sixWithData(t)
			n.run(5 * Second)
			replica.crash()
			if c.final != 0 {
				primary.ok(Admin{Kind: AdminLeave})
				primary.ok(Admin{Kind: AdminStopped, Final: bus.Position{Marker: primary.view.Marker.Marker, Offset: c.final}, Saved: true})
				n.run(50 * Millisecond)
			}
			primary.crash()
			replica.cfg.Strict, replica.unfed = true, true
			replica.start(true)
			if c.loads {
				primary.cfg.Strict, primary.local.Offset = true, c.final
				primary.local.Loading, primary.local.Starting, primary.local.Positioned = true, true, true
				primary.start(true)
			}
			n.run(20 * Second)
			require.Equal(t, c.elected, replica.serves())
		})
	}
}
