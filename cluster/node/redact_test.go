package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMalformedCommandsLeaveNoSecret(t *testing.T) {
	s := serve(t, "slowlog-log-slower-than", "0")
	c, monitor := s.dial(), s.dial()
	require.Equal(t, "OK", monitor.do("MONITOR"))
	for _, request := range []string{
		"AUTH u SECRET extra", "AUHT SECRET",
		"HELLO 4 AUTH u SECRET", "HELLO AUTH u SECRET", "HELLO 2 AUTH SECRET", "HELLO 2 SETNAME AUTH u SECRET", "HELLO 2 AUTH u x SECRET",
		"CONFIG SET requirepass SECRET extra", "CONFIG SET requirepas SECRET", "CONFIG SET hz masterauth SECRET 1", "CONFIG requirepass SECRET",
		"ACL SETUSER u bad >SECRET", "ACL SETUSR u >SECRET", "ACL DRYRUN default AUTH SECRET",
		"MIGRATE h 1 k 0 1 BAD AUTH SECRET", "MIGRATE h 1 k 0 1 AUTH2 SECRET", "MIGRATE h 1 k 0 AUTH SECRET", "MIGRATE h 1  0 1 KEYS k AUTH SECRET",
		"COMMAND GETKEYS MIGRATE h 1 k 0 1 AUTH SECRET", "COMMAND GETKEYSANDFLAGS AUTH SECRET",
	} {
		c.do("SLOWLOG", "RESET")
		for _, step := range []string{request, "MULTI", request, "EXEC", "ECHO done"} {
			c.do(strings.Split(step, " ")...)
		}
		shown := c.do("SLOWLOG", "GET", "-1")
		require.Contains(t, shown, "done")
		for !strings.HasSuffix(shown, `"done"`) {
			shown += monitor.read()
		}
		assert.NotContains(t, shown, "SECRET", request)
	}
}
