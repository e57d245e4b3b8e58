//go:build integration

package tlsconf

import (
	"bytes"
	"crypto/x509"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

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

func TestChangeOfTheCADirectoryAppliesToTheNextHandshake(t *testing.T) {
	files, dir := tlstest.New(t).Files(t.TempDir(), "node"), t.TempDir()
	hash, err := exec.Command("openssl", "x509", "-noout", "-subject_hash", "-in", files.CA).Output()
	if err != nil {
		t.Skip("needs openssl")
	}
	link := filepath.Join(dir, strings.TrimSpace(string(hash))+".0")
	p := New(logging.New(io.Discard, "", "notice", false))
	require.NoError(t, p.Load(&config.Values{TLSPort: 1, TLSCertFile: files.Cert, TLSKeyFile: files.Key, TLSCACertDir: dir}))
	changes := 0
	trusts := func() bool {
		changes++ // the file system's clock may not have advanced
		require.NoError(t, os.Chtimes(dir, time.Time{}, time.Unix(int64(changes), 0)))
		c, err := p.Clients().GetConfigForClient(nil)
		require.NoError(t, err)
		_, err = c.Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: c.ClientCAs})
		return err == nil
	}
	require.False(t, trusts())
	require.NoError(t, os.Symlink(files.CA, filepath.Join(dir, "ca.crt")))
	require.NoError(t, os.Symlink("ca.crt", link))
	require.True(t, trusts())
	require.NoError(t, os.Remove(link))
	require.False(t, trusts())
}
