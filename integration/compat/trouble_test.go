//go:build integration

package compat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// A server that cannot save its data set refuses writes, and says so to PING, by which Sentinel and others watch it. Those are the
// times when a replica is needed: ours is one all the same.
func TestUnsavableDataSet(t *testing.T) {
	ours, theirs := sextantServer(t, "--save", "3600 1", "--appendonly", "no"), redisServer(t, "--save", "3600 1")
	replica := sextantServer(t)
	for _, s := range []*server{ours, theirs} {
		require.Equal(t, "OK", s.say("SET", "k", "v"))
		dir := strings.Split(s.say("CONFIG", "GET", "dir"), "\n")[1]
		require.NoError(t, os.Mkdir(filepath.Join(dir, "dump.rdb"), 0o700))
		s.say("BGSAVE")
		s.Await("refuses writes", func() bool { return strings.HasPrefix(s.say("SET", "k", "v"), "MISCONF") })
	}
	for _, call := range []string{"PING", "PING hello", "SET k w", "GET k", "ECHO x", "DEL k", "FLUSHALL", "EVAL return(1) 0", "PUBLISH a b", "INFO nosuch"} {
		require.Equal(t, theirs.say(strings.Fields(call)...), ours.say(strings.Fields(call)...), call)
	}
	_, port, _ := strings.Cut(ours.addr, ":")
	require.Equal(t, "OK", replica.say("REPLICAOF", "127.0.0.1", port))
	replica.inSync(ours)
	require.Equal(t, "v", replica.say("GET", "k"))
}

// Where the system allows few open files maxclients is lower, so that a client too many is told so and the data set can still be saved.
func TestFewOpenFiles(t *testing.T) {
	for i, argv := range [][]string{{realRedis(t)}, {proc.Binary(), "server"}} {
		name := []string{"redis", "sextant"}[i]
		s := serverOf(t, name, nil, append([]string{"bash", "-c", `ulimit -n 150; exec "$0" "$@"`}, argv...)...)
		most, err := strconv.Atoi(strings.Split(s.say("CONFIG", "GET", "maxclients"), "\n")[1])
		require.NoError(t, err)
		if most == 10000 && name == "redis" {
			t.Skip("whoever runs this may raise the limit")
		}
		require.Less(t, most, 150, name)
		require.Contains(t, s.say("CONFIG", "SET", "maxclients", "5000"), "The operating system is not able to handle the specified number of clients, try with "+strconv.Itoa(most))
		require.Equal(t, "OK", s.say("CONFIG", "SET", "maxclients", strconv.Itoa(most-1)))
		var first *client
		refused := false
		for i := 0; i < 200 && !refused; i++ {
			c := s.dial(t)
			if first == nil {
				first = c
			}
			refused = string(c.do(t, [][]string{{"PING"}})[0]) == "-ERR max number of clients reached\r\n"
		}
		require.True(t, refused, name)
		require.Equal(t, "+OK\r\n", string(first.do(t, [][]string{{"SAVE"}})[0]), name)
	}
}
