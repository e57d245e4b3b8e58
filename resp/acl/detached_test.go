package acl

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDetachedAccountHasThePermissionsAndNoPassword(t *testing.T) {
	l := NewList()
	l.SetCatalog(little())
	l.SetOpen(true)
	for _, rules := range []string{"", "resetchannels %R~a\xff &news +@read -exists +select|1", "~a +get (resetchannels ~b +set) (+config|get)"} {
		l.Delete("u")
		change, err := l.SetUser("u", append(strings.Fields(rules), "on", ">secret"))
		require.NoError(t, err)
		permissions := change.New.Permissions()
		require.NotContains(t, permissions, change.New.Passwords()[0])
		require.True(t, strings.HasSuffix(change.New.Text(), " "+permissions))
		require.Equal(t, permissions, l.Detached("u", permissions).User().Permissions())
	}
	require.Equal(t, "resetchannels -@all", l.Detached("u", "~* +get +unknown").User().Permissions())
}
