package node

import (
	"crypto/sha256"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestRewriteOmitsThePasswordOfAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := write(t, dir, "password", "first-secret")
	// An earlier release has already copied the password.
	path := write(t, dir, confName, "requirepass-file "+secret+"\nrequirepass first-secret\nmasterauth first-secret\n")
	s := build(t, dir, proc.FreePort(t))
	require.NoError(t, s.Start())
	c := s.dial()
	rewrite := func() {
		require.Equal(t, "OK", c.do("CONFIG", "REWRITE"))
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		for _, password := range []string{"first-secret", "second-secret"} {
			require.NotContains(t, string(text), password)
			require.NotContains(t, string(text), fmt.Sprintf("%x", sha256.Sum256([]byte(password))))
		}
	}
	require.Equal(t, "OK", c.do("AUTH", "first-secret"))
	rewrite()
	write(t, dir, "password", "second-secret")
	s.awaitLog("Reloaded requirepass-file")
	rewrite()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "requirepass", "temporary")) // masterauth keeps the file's password
	rewrite()

	c = s.again().dial()
	require.Contains(t, c.do("PING"), "NOAUTH")
	require.Equal(t, "OK", c.do("AUTH", "second-secret"))
	require.Equal(t, "[masterauth second-secret]", c.do("CONFIG", "GET", "masterauth"))
}
