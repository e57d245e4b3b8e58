//go:build integration

package deploy

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// TestComposeServices runs the services twice on the same volumes, at new addresses the second time.
func TestComposeServices(t *testing.T) {
	if !isolated(t, "docker-compose") {
		return
	}
	const password = `a "quoted" password`
	services, err := composeServices(t, password)
	require.NoError(t, err)
	bridge, volumes := newNetwork(t), map[string]string{}
	for _, s := range services {
		volumes[s.Volumes[0].Source] = t.TempDir()
	}
	var published string
	data := ledger{connect: func() redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: published, Password: password, ReadTimeout: proc.Patience})
	}}

	up := func(t *testing.T) {
		var hosts []string
		var checks []func() *exec.Cmd
		for name, s := range services {
			box, err := bridge.newSandbox()
			require.NoError(t, err)
			t.Cleanup(box.close)
			hosts = append(hosts, box.ip+" "+name)
			require.NoError(t, bridge.publish(hosts))
			if len(s.Ports) > 0 {
				published = fmt.Sprintf("%s:%d", box.ip, s.Ports[0].Target)
			}
			var env []string
			for variable, value := range s.Environment {
				env = append(env, variable+"="+value)
			}
			cmd := box.command(append(s.Entrypoint, s.Command...), env, []mount{{source: volumes[s.Volumes[0].Source], target: s.Volumes[0].Target}})
			server := proc.Prepare(t, cmd.Args...)
			server.Env = cmd.Env
			server.Start()
			t.Cleanup(func() {
				server.Signal(syscall.SIGTERM)
				require.Zero(t, server.Code(waitLimit))
			})
			checks = append(checks, func() *exec.Cmd { return box.command(s.Healthcheck.Test[1:], env, nil) })
		}
		for _, check := range checks {
			await(t, "the health check passes", func() bool { return check().Run() == nil })
		}
	}
	t.Run("first start", func(t *testing.T) {
		up(t)
		data.fill(t, 5000)
	})
	t.Run("second start", func(t *testing.T) {
		up(t)
		data.verify(t)
	})
}
