package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLaterDirectivesAreIgnoredOnlyWhereThatIsSafe(t *testing.T) {
	for line, accepted := range map[string]bool{
		"repl-compression lz4": true, "forkless-policy prefer-forkless": true, "forkless-infrastructure-enabled yes": true,
		"bitmap-default-roaring yes": true, "json-auto-create-deep-paths no": true, `tls-groups ""`: true,
		"cluster-bus-port-protected-mode no": true, "io-threads-client-types normal replica": true, `io-threads-client-types "normal replica"`: true,
		`tls-expected-peer-name ""`: true, "tls-expected-peer-name node.example.com": false, "preload-file rdb:/data/seed.rdb": false,
		"tls-alt-cert-file other.crt": false, "maxmemory-scripts 5%": true, "commandlog-reply-larger-than 1mb": true,
		"json-auto-create-deep-paths yes": false, "tls-groups X25519": false,
	} {
		_, err := Load([]string{"-"}, t.TempDir(), strings.NewReader(line))
		if accepted {
			require.NoError(t, err, line)
		} else {
			require.ErrorContains(t, err, "is supported", line)
		}
	}
}

func TestClassOfNewKeysIsShownBesideA(t *testing.T) {
	classes, ok := parseEvents("KEAn")
	require.True(t, ok)
	require.Equal(t, "AnKE", formatEvents(classes))
}

func TestRolesAreRefusedByName(t *testing.T) {
	for _, line := range []string{"role reader ~* +@read", "user alice on role=reader"} {
		_, err := Load([]string{"-"}, t.TempDir(), strings.NewReader(line))
		require.ErrorContains(t, err, "ACL roles", line)
	}
}
