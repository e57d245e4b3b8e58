package client

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestCADirectory(t *testing.T) {
	ca, other := tlstest.New(t).Files(t.TempDir(), "a").CA, tlstest.New(t).Files(t.TempDir(), "b").CA
	certs, err := readCertificates(ca)
	require.NoError(t, err)
	hash := subjectHash(certs[0]) // both authorities have the same subject
	for name, c := range map[string]struct {
		file    string
		links   map[string]string
		trusted int
		ignored []string
	}{
		"two of one name":      {links: map[string]string{hash + ".0": ca, hash + ".1": other, "ca.pem": ca}, trusted: 2},
		"link removed":         {links: map[string]string{hash + ".0": ca, "old.crt": other}, trusted: 1, ignored: []string{"old.crt"}},
		"gap":                  {links: map[string]string{hash + ".0": ca, hash + ".2": other}, trusted: 1},
		"another hash":         {links: map[string]string{hash + ".0": ca, "00000000.0": other}, trusted: 1},
		"secret volume":        {links: map[string]string{hash + ".0": ca, "..data": t.TempDir(), "gone.crt": "missing"}, trusted: 1},
		"no links":             {links: map[string]string{"ca.crt": ca, "old.crt.disabled": other}, trusted: 1},
		"no links beside file": {file: ca, links: map[string]string{"old.crt": other}, trusted: 1, ignored: []string{"old.crt"}},
	} {
		dir := t.TempDir()
		for link, target := range c.links {
			require.NoError(t, os.Symlink(target, filepath.Join(dir, link)))
		}
		got, err := ReadCAs(c.file, dir)
		require.NoError(t, err, name)
		require.Len(t, got.Certs, c.trusted, name)
		require.True(t, got.Certs[0].Equal(certs[0]), name)
		require.Equal(t, c.ignored, got.Ignored, name)
	}
}
