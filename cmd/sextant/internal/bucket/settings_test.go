package bucket

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// inProcess is a transport that opens no connection.
type inProcess http.HandlerFunc

func (handler inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	handler(recorder, r)
	reply := recorder.Result()
	reply.Request = r
	return reply, nil
}

func TestSettingsChooseTheHost(t *testing.T) {
	const regional, other = "https://s3.eu-west-1.amazonaws.com", "https://objects.example"
	for _, c := range []struct{ endpoint, region, dualStack, style, want string }{
		// Without the settings, these are the hosts of earlier releases.
		{"", "eu-west-1", "", "", "backups.s3.dualstack.eu-west-1.amazonaws.com/object"},
		{regional, "", "", "", "backups.s3.dualstack.eu-west-1.amazonaws.com/object"},
		{other, "eu-west-1", "", "", "objects.example/backups/object"},

		{"", "eu-west-1", "true", "auto", "backups.s3.dualstack.eu-west-1.amazonaws.com/object"},
		{"", "eu-west-1", "false", "", "backups.s3.eu-west-1.amazonaws.com/object"},
		{regional, "", "False", "path", "s3.eu-west-1.amazonaws.com/backups/object"},
		{"", "us-east-2", "false", "", "backups.s3.us-east-2.amazonaws.com/object backups.s3.eu-west-1.amazonaws.com/object"},
		{other, "eu-west-1", "false", "virtual", "backups.objects.example/object"},
		{other, "", "", "virtual", "backups.objects.example/ backups.objects.example/object"},
	} {
		for name, value := range map[string]string{
			"AWS_ENDPOINT_URL_S3": c.endpoint, "AWS_ENDPOINT_URL": "", "AWS_REGION": c.region, "AWS_DEFAULT_REGION": "", "AWS_ACCESS_KEY_ID": "key",
			"AWS_SECRET_ACCESS_KEY": "secret", "AWS_USE_DUALSTACK_ENDPOINT": c.dualStack, "SEXTANT_S3_ADDRESSING_STYLE": c.style,
		} {
			t.Setenv(name, value)
		}
		var requests []string
		b, err := newWithTransport("s3://backups", false, inProcess(func(w http.ResponseWriter, r *http.Request) {
			requests = append(requests, r.URL.Host+r.URL.Path)
			if r.URL.Query().Has("location") {
				fmt.Fprint(w, "<LocationConstraint>eu-west-1</LocationConstraint>")
			} else if !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
				http.Error(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>", http.StatusBadRequest)
			}
		}))
		require.NoError(t, err)
		require.NoError(t, b.Put(t.Context(), "s3://backups/object", strings.NewReader("data")))
		require.Equal(t, c.want, strings.Join(slices.Compact(requests), " "), "%+v", c)
	}
	t.Setenv("SEXTANT_S3_ADDRESSING_STYLE", "host")
	_, err := newWithTransport("s3://backups", false, nil)
	require.ErrorContains(t, err, "auto, path or virtual")
}

func TestPartSizeSetting(t *testing.T) {
	for value, want := range map[string]int{
		"": 8 << 20, "64MB": 64 << 20, "64 MiB": 64 << 20, "5gb": 5 << 30, "5242880": 5 << 20, "5120KB": 5 << 20,
		"64": 0, "4MB": 0, "6GB": 0, "9999999999GB": 0, "-8MB": 0, "1.5GB": 0, "MB": 0,
	} {
		t.Setenv("SEXTANT_S3_MULTIPART_CHUNKSIZE", value)
		size, err := partBytesSetting()
		require.Equal(t, want, size, value)
		require.Equal(t, want == 0, err != nil, value)
	}
	for _, partBytes := range []int{minPartBytes, 64 << 20, maxPartBytes} {
		b := &Bucket{partBytes: partBytes}
		require.Equal(t, partBytes, b.partSize(8192))
		require.LessOrEqual(t, b.partSize(10000), maxPartBytes)
	}
}

func TestLargerPartsFitAServiceWithAThousand(t *testing.T) {
	var stored, aborted, largest atomic.Int64
	t.Setenv("SEXTANT_S3_MULTIPART_CHUNKSIZE", "6MB")
	b := mockBucket(t, "us-east-1", func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		number, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		switch {
		case number > 1000:
			http.Error(w, "<Error><Code>InvalidArgument</Code></Error>", http.StatusBadRequest)
		case number > 0:
			stored.Add(n)
			largest.Store(max(largest.Load(), n))
		case r.URL.Query().Has("uploads"):
			stored.Store(0)
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodPost:
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket></CompleteMultipartUploadResult>")
		default:
			aborted.Add(1)
			w.WriteHeader(http.StatusNoContent)
		}
	})
	put := func(size int) error {
		return b.Put(t.Context(), "s3://backups/shard", bytes.NewReader(make([]byte, size)))
	}
	require.NoError(t, put(7<<20))
	require.EqualValues(t, 6<<20, largest.Load())

	const size = 1000*8 + 1 // bytes stand for MiB from here
	b.partBytes = 8
	require.ErrorContains(t, put(size), "refused part 1001; if it limits the number of parts, raise SEXTANT_S3_MULTIPART_CHUNKSIZE")
	require.EqualValues(t, 1, aborted.Load())
	b.partBytes = 64
	require.NoError(t, put(size))
	require.EqualValues(t, size, stored.Load())
}
