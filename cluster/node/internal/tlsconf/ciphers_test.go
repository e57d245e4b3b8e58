package tlsconf

import (
	"bytes"
	"crypto/tls"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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

func TestCipherListsAgreeWithOpenSSL(t *testing.T) {
	if out, _ := exec.Command("openssl", "version").Output(); !bytes.HasPrefix(out, []byte("OpenSSL 3")) {
		t.Skip("needs OpenSSL 3")
	}
	lists := []string{"HIGH:!SHA1:!AES128", "DEFAULT:!ECDHE-RSA-AES128-SHA", "ALL:-AES:AESGCM", "ALL:!AES:AESGCM", "EECDH+aRSA+AES256",
		"ALL:!" + strings.Join(strings.Fields(absentGroups), ":!")}
	for names := range cipherGroups {
		for name := range strings.FieldsSeq(names) {
			if name != "DEFAULT" {
				lists = append(lists, "ALL:-"+name+":ECDHE-RSA-CHACHA20-POLY1305")
			}
		}
	}
	all, _ := parseCiphers("ALL")
	for _, list := range lists {
		out, err := exec.Command("openssl", "ciphers", list).Output()
		require.NoError(t, err, list)
		theirs := strings.Split(strings.TrimSpace(string(out)), ":")
		want := slices.DeleteFunc(suiteNames(all), func(name string) bool { return !slices.Contains(theirs, name) })
		ids, _ := parseCiphers(list)
		assert.ElementsMatch(t, want, suiteNames(ids), list)
	}
}
