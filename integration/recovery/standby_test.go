package recovery

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test takes the place of the follower, so that the standby stays at each position.
func TestBackupOfStandbyIsAtOneCut(t *testing.T) {
	t.Parallel()
	c, n := singleShard(t)
	n.MustRetry("SET", "k", "v")
	role := fmt.Sprintf(`{"cluster":%q,"epoch":1,"state":"standby","copy":1}`, n.ClusterInfo("cluster_id"))
	n.MustRetry("CLUSTER", "STANDBY", "ROLE", role)
	n.AwaitInfo("standby_loading", "1")
	advance := func(to string) {
		var status struct {
			Spans []struct{ Slots, At json.RawMessage }
		}
		require.NoError(t, json.Unmarshal([]byte(n.Must("CLUSTER", "STANDBY", "STATUS")), &status))
		require.Len(t, status.Spans, 1)
		span := status.Spans[0]
		n.Must("CLUSTER", "STANDBY", "APPLY", fmt.Sprintf(`{"role":%s,"slots":%s,"from":%s,"to":%s}`, role, span.Slots, span.At, to))
	}
	require.Contains(t, c.ToolFails("backup", n.Addr(), t.TempDir()), "has not loaded its base")

	advance(`{"seq":1,"step":5,"time_ms":1700000000000}`)
	require.Contains(t, c.ToolFails("backup", n.Addr(), t.TempDir(), "--wait", "0"), "different points of the log")
	require.Equal(t, "0", n.Info("last_backup_time"))

	advance(`{"seq":2,"time_ms":1700000001000}`)
	dir := t.TempDir()
	n.Must("ACL", "SETUSER", "backup", "on", ">secret", "+ping", "+info", "+cluster|nodes", "+cluster|info", "+client|pause", "+client|unpause", "+replconf", "+psync")
	backUp(c, n, dir, "--user", "backup", "--pass", "secret", "--skip-users")
	require.Contains(t, c.Tool("verify-backup", dir, "--json"), "2023-11-14T22:13:21Z")
	backUp(c, n, t.TempDir())
	require.Equal(t, "1700000001", n.Info("last_backup_time"))
}
