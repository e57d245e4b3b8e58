package tlsconf

import (
	"crypto/tls"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTLSDirectives(t *testing.T) {
	for _, c := range []struct {
		protocols   string
		least, most uint16
	}{{"", tls.VersionTLS12, tls.VersionTLS13}, {"TLSv1.3", tls.VersionTLS13, tls.VersionTLS13}, {"tlsv1.2 TLSv1", tls.VersionTLS10, tls.VersionTLS12}} {
		least, most, err := tlsVersions(c.protocols)
		require.NoError(t, err)
		require.Equal(t, [2]uint16{c.least, c.most}, [2]uint16{least, most}, c.protocols)
	}
	_, _, err := tlsVersions("SSLv3")
	require.ErrorContains(t, err, `"sslv3" is none of`)

	for list, want := range map[string][]uint16{
		"":                                       nil,
		"DEFAULT:!MEDIUM":                        nil,
		"ECDHE-RSA-AES128-GCM-SHA256:AES256-SHA": {tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_CBC_SHA},
		"ECDHE-ECDSA-CHACHA20-POLY1305 HIGH":     {tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256},
		"DES-CBC3-SHA:ECDHE-RSA-AES128-SHA:!aNULL": {tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA},
	} {
		got, err := cipherSuites(list)
		require.NoError(t, err)
		require.Equal(t, want, got, list)
	}
	_, err = cipherSuites("DHE-RSA-CAMELLIA128-SHA")
	require.ErrorContains(t, err, "is not to be had")
}
