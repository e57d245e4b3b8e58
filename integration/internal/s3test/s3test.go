// Package s3test runs an object store for the tests of the backup tools.
package s3test

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The bucket of a Server, and its static keys.
const Bucket, Key, Secret, Region = "backups", "test-key", "test-secret", "us-east-1"

// Server is a MinIO server on loopback.
type Server struct {
	Addr   string
	Client *minio.Client
}

// NewServer starts a server with an empty bucket, or skips the test.
func NewServer(t testing.TB) *Server {
	if _, err := exec.LookPath("minio"); err != nil {
		t.Skip("minio is not installed; scripts/test.sh installs it")
	}
	s := &Server{Addr: fmt.Sprint("127.0.0.1:", proc.FreePort(t))}
	server := proc.Prepare(t, "minio", "server", "--quiet", "--address", s.Addr, "--certs-dir", t.TempDir(), t.TempDir())
	server.Env = []string{"MINIO_ROOT_USER=" + Key, "MINIO_ROOT_PASSWORD=" + Secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on"}
	var err error
	s.Client, err = minio.New(s.Addr, &minio.Options{Creds: credentials.NewStaticV4(Key, Secret, ""), Region: Region})
	require.NoError(t, err)
	server.Serve(proc.Patience, func() bool { return s.Client.MakeBucket(t.Context(), Bucket, minio.MakeBucketOptions{}) == nil })
	return s
}

// Env starts a command line whose only environment is the address of a Server or its proxy, and the keys.
func Env(t testing.TB, addr string) []string {
	return []string{"env", "-i", "AWS_ENDPOINT_URL=http://" + addr, "AWS_ACCESS_KEY_ID=" + Key, "AWS_SECRET_ACCESS_KEY=" + Secret, "HOME=" + t.TempDir()}
}
