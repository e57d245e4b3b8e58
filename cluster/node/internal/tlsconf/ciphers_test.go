package tlsconf

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func suiteNames(ids []uint16) (names []string) {
	for _, id := range ids {
		names = append(names, openSSLName(tls.CipherSuiteName(id)))
	}
	return names
}

func TestParseCiphers(t *testing.T) {
	for _, c := range []struct{ list, want, skipped string }{
		{"ECDSA+AESGCM:!AES128:!aNULL", "ECDHE-ECDSA-AES256-GCM-SHA384", ""},
		{"DHE-RSA-AES128-GCM-SHA256:AES256-SHA", "AES256-SHA", "DHE-RSA-AES128-GCM-SHA256"},
		{"!AES:!aRSA", "ECDHE-ECDSA-CHACHA20-POLY1305", ""},
		{"ALL:!HIGH", "", ""},
		{"DES-CBC3-SHA", "DES-CBC3-SHA", ""},
		{"AES128-SHA@SECLEVEL=3:!SHA-1:+RSA:!", "AES128-SHA", "@SECLEVEL=3 !SHA-1 +RSA !"},
	} {
		ids, skipped := parseCiphers(c.list)
		require.Equal(t, c.want, strings.Join(suiteNames(ids), " "), c.list)
		require.Equal(t, c.skipped, strings.Join(skipped, " "), c.list)
	}
}
