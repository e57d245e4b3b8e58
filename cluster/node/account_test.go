package node

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func infoNumber(t *testing.T, c *client, field string) int {
	n, err := strconv.Atoi(c.info(field))
	require.NoError(t, err, field)
	return n
}

func TestAFullNodeInvalidatesTrackedKeysBeforeItRefusesWrites(t *testing.T) {
	s := serve(t)
	c, reader := s.dial(), s.dial()
	reader.do("CLIENT", "TRACKING", "ON")
	for i := range 60 {
		reader.do("MGET", fmt.Sprint(i, strings.Repeat("k", 100<<10)))
	}
	before := infoNumber(t, c, "mem_tracking_table")
	require.Greater(t, before, 5<<20)
	c.do("SET", "data", strings.Repeat("v", 10<<20)) // keeps the table below half of maxmemory
	c.do("CONFIG", "SET", "maxmemory", strconv.Itoa(infoNumber(t, c, "used_memory")-2<<20))
	require.Equal(t, "OK", c.do("SET", "k", "v"))
	require.Less(t, infoNumber(t, c, "mem_tracking_table"), before-1<<20)
}

func TestAFullNodeRefusesOnlyAnExcessOfLoadedScripts(t *testing.T) {
	c := serve(t, "maxmemory", "1").dial()
	script := func(i int) string { return fmt.Sprint("return ", i, " --", strings.Repeat("x", 1<<20)) }
	for i := range 3 {
		require.Len(t, c.do("SCRIPT", "LOAD", script(i)), 40)
	}
	require.Contains(t, c.do("SCRIPT", "LOAD", script(3)), "OOM")
	require.Len(t, c.do("SCRIPT", "LOAD", script(0)), 40, "it is already loaded")
	c.do("CONFIG", "SET", "maxmemory", "0")
	require.Len(t, c.do("SCRIPT", "LOAD", script(3)), 40)
}

func TestBlockedCommandsCountUntilTheyEnd(t *testing.T) {
	s := serve(t)
	c, key := s.dial(), strings.Repeat("k", 100<<10)
	for name, end := range map[string]func(*client){
		"served":       func(*client) { c.do("RPUSH", key, "v") },
		"disconnected": func(blocked *client) { require.NoError(t, blocked.Close()) },
	} {
		blocked := s.dial()
		blocked.send("BLPOP", key, "0")
		eventually(t, func() bool { return infoNumber(t, c, "mem_clients_blocked") > 2*len(key) }, name)
		end(blocked)
		eventually(t, func() bool {
			return infoNumber(t, c, "mem_clients_blocked") == 0 && infoNumber(t, c, "mem_clients_normal") < len(key)
		}, name)
	}
}
