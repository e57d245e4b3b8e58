package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/sextantdb/sextant/resp/client"
)

// Scheme starts the paths of a Bucket.
const Scheme = "s3://"

// stallTimeout ends a request that transfers nothing. It leaves time for a retry before a node's default repl-timeout.
const stallTimeout = 30 * time.Second

// New returns the bucket of a URL, configured by the AWS environment variables. It asks the platform for credentials only with
// instanceCredentials. Its errors do not quote URLs, which may contain keys.
func New(location string, instanceCredentials bool) (*Bucket, error) {
	transport, err := newTransport()
	if err != nil {
		return nil, err
	}
	return newWithTransport(location, instanceCredentials, transport)
}

func newWithTransport(location string, instanceCredentials bool, transport http.RoundTripper) (*Bucket, error) {
	name, _, _ := strings.Cut(strings.TrimPrefix(location, Scheme), "/")
	if s3utils.CheckValidBucketName(name) != nil || strings.Contains(name, ":") || strings.Contains(location, "?") {
		return nil, errors.New("a bucket URL has the form s3://bucket/prefix, without credentials, a port or parameters")
	}
	endpoint, err := url.Parse(cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" {
		return nil, errors.New("AWS_ENDPOINT_URL must have the form https://host[:port] or http://host[:port]")
	}
	o := minio.Options{
		Secure: endpoint.Scheme == "https", Region: cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		Transport:  transport,
		MaxRetries: 2, // the second attempt follows a redirection to the bucket's region; Bucket.retry makes any others
	}
	if o.Creds, err = findCredentials(instanceCredentials); err != nil {
		return nil, err
	}
	if o.BucketLookup, err = addressingSetting(); err != nil {
		return nil, err
	}
	b := &Bucket{name: name, credentials: o.Creds}
	if b.encryption, err = serverSideEncryption(os.Getenv("SEXTANT_S3_SSE"), os.Getenv("SEXTANT_S3_SSE_KMS_KEY_ID")); err != nil {
		return nil, err
	}
	if b.partBytes, err = partBytesSetting(); err != nil {
		return nil, err
	}
	first, err := newRegionalClient(endpoint.Host, ipv4OnlySetting(), o)
	b.client.Store(first)
	return b, err
}

// serverSideEncryption returns the encryption that each upload requests. A key implies aws:kms.
func serverSideEncryption(algorithm, key string) (encrypt.ServerSide, error) {
	switch {
	case algorithm == "aws:kms", algorithm == "" && key != "":
		return encrypt.NewSSEKMS(key, nil)
	case algorithm == "AES256" && key == "":
		return encrypt.NewSSE(), nil
	case algorithm == "":
		return nil, nil
	}
	return nil, errors.New("SEXTANT_S3_SSE must be AES256 or aws:kms, and only aws:kms takes SEXTANT_S3_SSE_KMS_KEY_ID")
}

func findCredentials(instance bool) (*credentials.Credentials, error) {
	if instance {
		return credentials.NewIAM(""), nil
	}
	static := credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}})
	if v, err := static.GetWithContext(nil); err != nil || v.AccessKeyID == "" || v.SecretAccessKey == "" {
		return nil, errors.New("no credentials for the bucket: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add --instance-credentials")
	}
	return static, nil
}

// dialTimeout starts after the lookup of the name.
const dialTimeout = 30 * time.Second

func newTransport() (*http.Transport, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	if file := os.Getenv("AWS_CA_BUNDLE"); file != "" {
		if t.TLSClientConfig.RootCAs, err = client.Authorities(file, ""); err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
	}
	t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		route, err := client.Resolve(ctx, network, addr, "")
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := route.Dial(ctx, 0)
		if err != nil {
			return nil, err
		}
		return stallConn{conn}, nil
	}
	return t, nil
}

// stallConn fails after stallTimeout without progress in either direction.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout))
	return c.Conn.Write(p)
}
