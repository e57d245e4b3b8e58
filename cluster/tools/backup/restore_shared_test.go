package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
)

func TestRestoreKeepsTheLoginsInUse(t *testing.T) {
	user, setting := shared.Key{Kind: shared.User, Name: "replicator"}, shared.Key{Kind: shared.Setting, Name: "protected-mode"}
	for _, c := range []struct {
		key                     shared.Key
		current, saved, written shared.Text
	}{
		{user, "on #a +@all", "on #b +@all", "on #a +@all #b"},
		{user, "on #a +@all", "on #b -@all +get", ""},
		{user, "on #a +@all", "off #a +@all", ""},
		{user, "on #a +@all", "on nopass +@all", ""},
		{user, "on #a +@all", "", ""},
		{user, "on nopass +@all", "on #b +@all", ""},
		{user, mixedValues, "on #b +@all", ""},
		{setting, "no", "yes", ""},
	} {
		target := sharedTarget{local: map[shared.Key]shared.Text{c.key: c.current}, logins: []string{"replicator"}}
		change := target.Plan([]archive.Item{{Key: c.key, Value: c.saved}}, RestoreOptions{ReplaceUsers: true, Settings: true})
		require.Len(t, change.Warnings, 1, c)
		if c.written == "" {
			require.Empty(t, change.Items, c)
		} else {
			require.Equal(t, []archive.Item{{Key: c.key, Value: c.written}}, change.Items)
		}
	}
}

func TestRestoreOnlyAddsUsersByDefault(t *testing.T) {
	key := shared.Key{Kind: shared.User, Name: "app"}
	for _, c := range []struct {
		current, saved  shared.Text
		items, warnings int
	}{
		{"", "on #a", 1, 0},
		{"", "", 0, 0},
		{"on #a", "on #a", 0, 0},
		{"on #b", "on #a", 0, 1},
		{"on #b", "", 0, 1},
		{mixedValues, "on #a", 0, 1},
	} {
		target := sharedTarget{local: map[shared.Key]shared.Text{key: c.current}}
		change := target.Plan([]archive.Item{{Key: key, Value: c.saved}}, RestoreOptions{})
		require.Len(t, change.Items, c.items, c)
		require.Len(t, change.Warnings, c.warnings, c)
	}
}

func TestRestoreIntoADatabaseKeepsSettingsAndUsers(t *testing.T) {
	require.ErrorContains(t, RestoreOptions{IntoDatabase: new(1), Settings: true}.checkInto(), "cannot be combined")
	require.ErrorContains(t, RestoreOptions{IntoDatabase: new(1), ReplaceUsers: true}.checkInto(), "cannot be combined")
	existing, setting := shared.Key{Kind: shared.User, Name: "app"}, shared.Key{Kind: shared.Setting, Name: "maxmemory-cache-databases"}
	target := sharedTarget{local: map[shared.Key]shared.Text{existing: "on #a", setting: "1"}}
	saved := []archive.Item{{Key: existing, Value: "on #b"}, {Key: shared.Key{Kind: shared.User, Name: "dev"}, Value: "on #c"}, {Key: setting, Value: "0"}}
	change := target.Plan(saved, RestoreOptions{IntoDatabase: new(1)})
	require.Empty(t, change.Items)
	require.Len(t, change.Warnings, 1)
	require.NotContains(t, change.Warnings[0], "--", "it suggests a flag that is refused")
}
