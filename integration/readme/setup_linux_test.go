//go:build integration

package readme

import (
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestSetupPage runs the commands of docs/guide/setup.md with a loopback address and a directory for each
// machine. It skips the installation, which needs root, and runs the unit's ExecStart in place of systemd.
func TestSetupPage(t *testing.T) {
	if _, err := exec.LookPath("redis-cli"); err != nil {
		t.Skip("redis-cli is not installed; scripts/test.sh installs it")
	}
	const subnet, limit = "127.0.6.", 2 * time.Minute
	port := strconv.Itoa(proc.FreePort(t))
	localize := func(text, dir string) string {
		return strings.NewReplacer("10.0.0.", subnet, "6379", port, "/etc/sextant", dir, "/var/lib/sextant", dir,
			"/usr/local/bin/sextant", proc.Binary(), "sextant cl", proc.Binary()+" cl").Replace(text)
	}
	run := func(heading, dir string, env ...string) string {
		blocks := captures("(?s)\n## "+heading+"\n.*?```sh\n(.*?)```", read(t, "docs/guide/setup.md"))
		require.Len(t, blocks, 1, heading)
		shell := proc.Prepare(t, "sh", "-euc", localize(blocks[0], dir))
		shell.Env = append(env, "PASSWORD=setup-page-password")
		shell.Start()
		require.Zero(t, shell.Code(limit), heading)
		return shell.Out.String()
	}
	start := captures(`(?m)^ExecStart=(.+)`, read(t, "scripts/sextant.service"))
	require.Len(t, start, 1)

	for i := range 6 {
		dir, address := t.TempDir(), subnet+strconv.Itoa(i+1)
		run("Configure", dir, "ADDRESS="+address, fmt.Sprintf("ZONE=zone-%d", i/2))
		server := proc.Prepare(t, strings.Fields(localize(start[0], dir))...)
		server.Env = []string{"NOTIFY_SOCKET="}
		server.Serve(limit, func() bool { return proc.Listens(net.JoinHostPort(address, port)) })
	}
	require.Regexp(t, "\nOK\nhello\n$", run("Create the cluster", t.TempDir()))
}
