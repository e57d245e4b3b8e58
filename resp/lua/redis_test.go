//go:build integration

package lua_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command/commandtest"
)

// startRedis starts the real server on a socket in a folder of the test's own.
func startRedis(t testing.TB, program string) func(args ...string) resp.Value {
	program, err := exec.LookPath(program)
	if err != nil || testing.Short() {
		t.Skip("no redis-server, or -short")
	}
	dir, err := os.MkdirTemp("", "lua") // t.TempDir is longer than a socket's name may be
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "s")
	server := exec.Command(program, "--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir)
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Process.Kill(); _ = server.Wait() })
	var conn net.Conn
	require.Eventually(t, func() bool { conn, err = net.Dial("unix", socket); return err == nil }, time.Minute, 5*time.Millisecond)
	t.Cleanup(func() { conn.Close() })
	in := resp.NewReader(conn, resp.ReadLimits{})
	return func(args ...string) resp.Value {
		_, err := conn.Write(resp.AppendCommandStrings(nil, args...))
		require.NoError(t, err)
		v, err := in.ReadValue()
		require.NoError(t, err)
		return v
	}
}

// differ are pieces that are meant to differ from Redis, and why. A reason that names 7.0 applies only to that version.
var differ = map[string]string{
	"return string.dump(function() end)": "there is no byte code here; what dump returns cannot be loaded, as in Redis",
	"return type(os), 1":                 "7.2 has os.clock, 7.0 has no os",
	"return redis.log(7, 'y')":           "7.0 calls it a debug level",
	"return redis.set_repl()":            "7.0 asks for two arguments",
}

// Every piece of the corpus gives what the real Redis gives: values with their order, errors with their text and line.
func TestLanguageAgainstRedis(t *testing.T) {
	t.Run("7.0", func(t *testing.T) { compareLanguage(t, "redis-server", true) })
	t.Run("8.8", func(t *testing.T) { compareLanguage(t, commandtest.Redis8(t), false) })
}

func compareLanguage(t *testing.T, program string, is70 bool) {
	redis := startRedis(t, program)
	for _, file := range []string{"testdata/language.lua", "testdata/libraries.lua"} {
		pieces, scripts := chunks(t, file)
		require.Greater(t, len(pieces), 100)
		for i, script := range scripts {
			if why := differ[pieces[i]]; why != "" && (is70 || !strings.Contains(why, "7.0")) {
				continue
			}
			assert.Equal(t, redis("EVAL", script, "0").Text(), eval(t, script), "%s: %s", file, pieces[i])
		}
	}
}
