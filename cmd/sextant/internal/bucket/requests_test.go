package bucket

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func mockBucket(t *testing.T, region string, handler http.HandlerFunc) *Bucket {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_S3": server.URL, "AWS_REGION": region, "AWS_DEFAULT_REGION": "", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret",
	} {
		t.Setenv(name, value)
	}
	b, err := New("s3://backups", false)
	require.NoError(t, err)
	return b
}

func TestPeekRequestsOnlyWhatIsRead(t *testing.T) {
	object, ranges := bytes.Repeat([]byte("0123456789"), 100_000), make(chan string, 100)
	b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) {
		ranges <- r.Header.Get("Range")
		w.Header().Set("ETag", `"1"`)
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(object))
	})
	body, size, err := b.Peek(t.Context(), "s3://backups/object")
	require.NoError(t, err)
	defer body.Close()
	got, err := io.ReadAll(io.LimitReader(body, 5000))
	require.NoError(t, err)
	require.Equal(t, object[:5000], got)
	require.EqualValues(t, len(object), size)
	require.Equal(t, []string{"bytes=0-4095", "bytes=4096-12287"}, []string{<-ranges, <-ranges})
	require.Empty(t, ranges)
}

func TestRegionIsFoundWithoutGetBucketLocation(t *testing.T) {
	b := mockBucket(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("location") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		} else if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			http.Error(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>", http.StatusBadRequest)
		}
	})
	require.NoError(t, b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")))
}

func TestBucketOutsideTheConfiguredRegion(t *testing.T) {
	for status, body := range map[int]string{
		http.StatusBadRequest:       "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>",
		http.StatusMovedPermanently: "<Error><Code>PermanentRedirect</Code></Error>",
	} {
		var misdirected atomic.Int32
		b := mockBucket(t, "us-east-2", func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
				return
			}
			misdirected.Add(1)
			if status == http.StatusMovedPermanently {
				w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			}
			http.Error(w, body, status)
		})
		require.NoError(t, b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")))
		require.NoError(t, b.Put(t.Context(), "s3://backups/other", strings.NewReader("data")))
		require.EqualValues(t, 1, misdirected.Load(), "later requests use the right region")
	}
}

func TestEndlessRegionChangesFail(t *testing.T) {
	var requests atomic.Int32
	b := mockBucket(t, "us-east-2", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, fmt.Sprintf("<Error><Code>InvalidRegion</Code><Region>r-%d</Region></Error>", requests.Add(1)), http.StatusBadRequest)
	})
	require.Error(t, b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")))
	require.EqualValues(t, 2, requests.Load())
}

func TestThrottlingWithStatus400IsRetried(t *testing.T) {
	var requests atomic.Int32
	b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) <= 2 { // the library's own attempts
			http.Error(w, "<Error><Code>ThrottlingException</Code></Error>", http.StatusBadRequest)
		}
	})
	require.NoError(t, b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")))
}

// countingReader adds the bytes that it delivers to a total.
type countingReader struct{ total *atomic.Int64 }

func (r countingReader) Read(p []byte) (int, error) {
	r.total.Add(int64(len(p)))
	return len(p), nil
}

func TestUploadsShareTheirBuffers(t *testing.T) {
	var unsent atomic.Int64
	b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		switch query := r.URL.Query(); {
		case query.Has("uploads"):
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case query.Has("partNumber"):
			assert.LessOrEqual(t, unsent.Add(-n)+n, int64(maxBufferedParts*defaultPartBytes))
			if strings.HasSuffix(r.URL.Path, "/0") && query.Get("partNumber") == "2" {
				w.WriteHeader(http.StatusBadRequest)
			}
		case r.Method == http.MethodPost:
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	})
	var uploads sync.WaitGroup
	for i := range 2 * maxBufferedParts {
		uploads.Go(func() {
			err := b.Put(t.Context(), fmt.Sprint("s3://backups/", i), io.LimitReader(countingReader{&unsent}, int64(defaultPartBytes+1)))
			assert.Equal(t, i == 0, err != nil, "upload %d: %v", i, err)
		})
	}
	uploads.Wait()
	require.Zero(t, unsent.Load())
	require.Eventually(t, func() bool { return len(bufferedParts) == 0 }, time.Minute, time.Millisecond)
}

func TestEveryUploadRequestsServerSideEncryption(t *testing.T) {
	for _, c := range [][3]string{{"AES256", "", "AES256"}, {"aws:kms", "", "aws:kms"}, {"", "alias/backups", "aws:kms"}} {
		t.Setenv("SEXTANT_S3_SSE", c[0])
		t.Setenv("SEXTANT_S3_SSE_KMS_KEY_ID", c[1])
		b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			query, want := r.URL.Query(), [2]string{c[2], c[1]}
			if query.Has("uploadId") { // S3 refuses the headers on a part
				want = [2]string{}
			}
			switch {
			case want != [2]string{r.Header.Get("X-Amz-Server-Side-Encryption"), r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")}:
				w.WriteHeader(http.StatusForbidden)
			case query.Has("uploads"):
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodPost:
				fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
			}
		})
		require.NoError(t, b.Put(t.Context(), "s3://backups/small", strings.NewReader("data")))
		require.NoError(t, b.Put(t.Context(), "s3://backups/large", bytes.NewReader(make([]byte, defaultPartBytes))))
		require.NoError(t, b.Create(t.Context(), "s3://backups/log", 4, func() io.Reader { return strings.NewReader("data") }))
	}
	t.Setenv("SEXTANT_S3_SSE", "AES256")
	_, err := New("s3://backups", false)
	require.ErrorContains(t, err, "only aws:kms")
}

func TestRotatedCredentialsAreReadAgain(t *testing.T) {
	var valid atomic.Value
	valid.Store("key")
	b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), fmt.Sprint("Credential=", valid.Load(), "/")) {
			http.Error(w, "<Error><Code>InvalidAccessKeyId</Code></Error>", http.StatusForbidden)
		}
	})
	put := func() error { return b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")) }
	require.NoError(t, put())
	valid.Store("next")
	require.ErrorIs(t, put(), fs.ErrPermission)

	file := filepath.Join(t.TempDir(), "credentials")
	require.NoError(t, os.WriteFile(file, []byte("[default]\naws_access_key_id=next\naws_secret_access_key=secret\n"), 0o600))
	for name, value := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""} {
		t.Setenv(name, value)
	}
	require.NoError(t, put())
}
