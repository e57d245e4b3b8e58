package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestEachLoginReadsTheClientCertificate(t *testing.T) {
	authority, dir := tlstest.New(t), t.TempDir()
	files := authority.Files(dir, "tool")
	l := login{secure: true, ca: files.CA, cert: files.Cert, certKey: files.Key}
	require.NoError(t, l.readCertificates())
	first, err := l.tls.GetClientCertificate(nil)
	require.NoError(t, err)
	authority.Files(dir, "tool")
	renewed, err := l.tls.GetClientCertificate(nil)
	require.NoError(t, err)
	require.NotEqual(t, first.Certificate, renewed.Certificate)
}
