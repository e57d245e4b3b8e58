package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSeriesSettingsWithoutEffectAreAccepted(t *testing.T) {
	const file = "ts-libmr-protocol GEARS\nts-topology-events no\nloadmodule redistimeseries.so OSS_GLOBAL_PASSWORD x RETENTION_POLICY 5"
	c, err := Load([]string{"-"}, t.TempDir(), strings.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, "5", SeriesDefaults(c)["ts-retention-policy"])
	require.NotContains(t, SeriesDefaults(c), "ts-libmr-protocol")
}
