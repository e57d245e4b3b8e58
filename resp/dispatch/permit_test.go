package dispatch_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFirstRequestOfALoopIsDenied(t *testing.T) {
	r := newRig(t, nil, nil)
	_, err := r.acl.SetUser("default", []string{"resetkeys"})
	require.NoError(t, err)
	r.dial().send("GET k").want("-NOPERM No permissions to access a key")
}

// EXEC evaluates its conditions before the queued commands, so a queued SELECT does not change their database.
func TestDatabaseRulesApplyToTheConditionsOfExec(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	c.send("SET secret v").want("+OK")
	_, err := r.acl.SetUser("default", []string{"db=1"})
	require.NoError(t, err)

	c.send("MULTI", "SELECT 1", "EXEC IFEQ secret v").want("+OK", "+QUEUED",
		"-EXECABORT Transaction discarded because of: NOPERM No permissions to access database")
	c.send("MULTI", "EXEC").want("+OK", "*0")
	c.send("MULTI", "SELECT 1", "EXEC").want("+OK", "+QUEUED", "*1", "+OK")
	c.send("MULTI", "EXEC NX secret").want("+OK", "*0")
}
