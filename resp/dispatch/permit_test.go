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
