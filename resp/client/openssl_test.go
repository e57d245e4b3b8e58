//go:build integration

package client

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSubjectHashAgreesWithOpenSSL(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("needs openssl")
	}
	dir := t.TempDir()
	for _, subject := range []string{"/CN=root", "/C=DE/O=  Some   ORG /CN=Größe Ä", "/DC=com/OU=b+CN=A/emailAddress=CA@example.com"} {
		file := filepath.Join(dir, "ca.crt")
		out, err := exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-utf8",
			"-multivalue-rdn", "-subj", subject, "-keyout", filepath.Join(dir, "key"), "-out", file).CombinedOutput()
		require.NoError(t, err, "%s", out)
		want, err := exec.Command("openssl", "x509", "-noout", "-subject_hash", "-in", file).Output()
		require.NoError(t, err)
		certs, err := readCertificates(file)
		require.NoError(t, err)
		require.Equal(t, strings.TrimSpace(string(want)), subjectHash(certs[0]), subject)
	}
}
