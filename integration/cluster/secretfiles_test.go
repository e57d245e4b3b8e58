//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

func TestPasswordAndACLFilesAreReloaded(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 0, "--requirepass-file", "password", "--aclfile", "users", "--aclfile-auto-reload", "yes",
		"--cluster-announce-hostname", "db-0.localhost")
	n := g.Nodes[0]
	n.WriteFile("password", "old")
	n.WriteFile("users", "user app on >one +ping")
	n.Client.Password = "old"
	g.Start(n)
	awaitFormation("member", n)
	accepts := func(user, password string) bool {
		return proc.Text(proc.Send(n.Addr(), client.Options{}, []string{"AUTH", user, password})[0]) == "OK"
	}
	require.False(t, accepts("default", "new"), "the ACL file has no default user")

	n.WriteFile("password", "new")
	n.WriteFile("users", "user app on >two +ping")
	g.Tool("shape", n.Addr(), "--shards", "1", "--replicas", "0", "--yes", "--pass", "new", "--login-wait", proc.Patience.String())
	n.Await("the reload", func() bool { return accepts("default", "new") && accepts("app", "two") })
	require.False(t, accepts("app", "one"))
	n.AwaitReply("[masterauth new]", "CONFIG", "GET", "masterauth") // logs in with the old password
	n.Must("CONFIG", "SET", "requirepass-overlap", 0)
	require.False(t, accepts("default", "old"))
	require.Contains(t, g.MustRun("env", "SEXTANT_PASSWORD_FILE="+n.Path("password"), proc.Binary(), "cluster", "status", n.Addr()), " db-0 ")

	n.Client.Password = "new"
	n.WriteFile("password", "")
	n.AwaitOutput("Cannot reload requirepass-file")
	n.Await("the finding", func() bool { return strings.Contains(n.Must("INFO", "health"), "reload-failed") })
	require.False(t, accepts("default", ""))
}
