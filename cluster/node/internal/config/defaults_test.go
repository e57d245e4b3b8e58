package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/admin"
)

var derivedNames = []string{"appendonly", "cluster-consistency", "cluster-strict-replica-reads"}

func derivedValues(t *testing.T, c *Config) string {
	var values []string
	for _, name := range derivedNames {
		values = append(values, valueOf(t, c, name))
	}
	return strings.Join(values, " ")
}

func TestDerivedDefaults(t *testing.T) {
	const cluster, noSave = "cluster-enabled yes\n", "save \"\"\n"
	for _, x := range []struct {
		file     string
		wroteAOF bool
		want     string
	}{
		{"", false, "yes async stale"},
		{noSave, false, "no async stale"},
		{noSave, true, "yes async stale"},
		{cluster, false, "yes strict stale"},
		{cluster + noSave, false, "no async stale"},
		{cluster + noSave, true, "yes strict stale"},
		{cluster + noSave + "appendonly yes", false, "yes strict stale"},
		{cluster + noSave + "appendonly no", true, "no async stale"},
		{cluster + "appendonly no", true, "no strict stale"},
		{cluster + "cluster-consistency async", false, "yes async stale"},
		{cluster + noSave + "cluster-consistency strict", false, "no strict no"},
		{cluster + "cluster-strict-replica-reads stale\ncluster-consistency strict", false, "yes strict stale"},
		{cluster + "cluster-strict-replica-reads no", false, "yes strict no"},
	} {
		c := load(t, conf(t, x.file))
		c.Change(func(v *Values) { DeriveDefaults(v, x.wroteAOF) })
		require.Equal(t, x.want, derivedValues(t, c), "%+v", x)
	}
}

func TestRewriteKeepsOnlyExplicitChoices(t *testing.T) {
	c := load(t, "--cluster-enabled", "yes")
	require.NoError(t, set(c, "save", ""))
	require.Equal(t, "yes strict stale", derivedValues(t, c), "only a start derives them")
	for _, name := range derivedNames {
		require.NotContains(t, c.rewritten("", true), "\n"+name+" ")
	}
	require.NoError(t, set(c, "appendonly", "yes", "cluster-strict-replica-reads", "stale"))
	require.Regexp(t, "\nappendonly yes\n(.*\n)*cluster-strict-replica-reads stale\n", c.rewritten("", false))
	require.Contains(t, load(t, "--save", "", "--appendonly", "no").rewritten("", false), "\nappendonly no\n")
}

func TestReleasedSettingReturnsToItsDefault(t *testing.T) {
	for _, x := range []struct{ save, shared, want string }{{"1 1", "no", "yes"}, {"", "no", "no"}, {"", "yes", "yes"}} {
		c := load(t, "--save", x.save)
		local := c.Value("appendonly")
		require.Error(t, set(c, "appendonly", local))
		for _, value := range []string{x.shared, local} {
			require.Empty(t, SetShared(c, []admin.Param{{Name: "appendonly", Value: value}}, false))
		}
		require.Equal(t, x.want, valueOf(t, c, "appendonly"), "%+v", x)
		require.Zero(t, c.Now().Explicit)
	}
}
