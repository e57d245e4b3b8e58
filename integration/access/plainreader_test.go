//go:build integration

package access

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

func TestPlainReaderPortBesideATLSEndpointIsWarnedOf(t *testing.T) {
	t.Parallel()
	files := tlstest.New(t).Files(t.TempDir(), "node")
	c := proc.NewCluster(t, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA)
	port := func() string { return strconv.Itoa(proc.FreePort(t)) }
	plain := c.NewNode("--cluster-endpoint-tls-port", port(), "--cluster-endpoint-reader-port", port()).Start()
	encrypted := c.NewNode("--cluster-endpoint-tls-port", port(), "--cluster-endpoint-reader-tls-port", port()).Start()
	const warning = "the reader port takes passwords and data in plain text"
	assert.Contains(t, plain.Out.String(), warning)
	assert.NotContains(t, encrypted.Out.String(), warning)
}
