package bucket

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"
)

func TestPartSizes(t *testing.T) {
	b := &Bucket{partBytes: defaultPartBytes}
	var total int64
	for number := 1; number <= 10000; number++ {
		if total < 64<<30 {
			require.Equal(t, b.partSize(1), b.partSize(number))
		}
		total += int64(b.partSize(number))
	}
	require.Greater(t, total, int64(500<<30))
}

func TestCancelledPutWaitsForItsResponse(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		cancel()
		select {
		case <-r.Context().Done(): // the client has abandoned the request
		case <-time.After(100 * time.Millisecond):
		}
	}))
	defer server.Close()
	core, err := newRegionalClient(server.Listener.Addr().String(), false, minio.Options{Creds: credentials.NewStaticV4("key", "secret", ""), Region: "us-east-1"})
	require.NoError(t, err)
	b := &Bucket{name: "backups", partBytes: defaultPartBytes}
	b.client.Store(core)
	require.NoError(t, b.Put(ctx, "s3://backups/first", strings.NewReader("data")))
	require.ErrorIs(t, b.Put(ctx, "s3://backups/second", strings.NewReader("data")), context.Canceled)
}
