// Package bucket stores files in S3-compatible object storage. It owns credentials, retries and multipart uploads, and does not
// know the layout of a backup.
package bucket

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	// retryTimeout bounds the retries of one request. Until the server has answered once, connectTimeout applies instead,
	// because the likely cause is a wrong address.
	retryTimeout, connectTimeout = 2 * time.Minute, 3 * time.Second
	minBackoff, maxBackoff       = 50 * time.Millisecond, 5 * time.Second
)

// Bucket implements admin.Storage for paths of the form s3://bucket/key.
type Bucket struct {
	name     string
	client   atomic.Pointer[regionalClient]
	answered atomic.Bool

	credentials *credentials.Credentials
	encryption  encrypt.ServerSide // nil for the bucket's default
	partBytes   int                // see partSize
}

func (b *Bucket) key(path string) string {
	return strings.TrimLeft(strings.TrimPrefix(path, Scheme+b.name), "/")
}

// retry repeats an idempotent request after network errors, throttling and server errors. The library's own retries end within
// seconds, and do not cover the body of a response.
func (b *Bucket) retry(ctx context.Context, op, path string, send func() error) error {
	request := func() error { return b.inRegion(send) }
	err := request()
	if denied(err) { // the credentials file may have new keys
		b.credentials.Expire()
		err = request()
	}
	for since, backoff := time.Now(), minBackoff; err != nil; backoff = min(2*backoff, maxBackoff) {
		reply, _ := errors.AsType[minio.ErrorResponse](err)
		limit := connectTimeout
		if reply.StatusCode != 0 || b.answered.Load() {
			limit = retryTimeout
		}
		if reply.Code == minio.NoSuchKey {
			err = fs.ErrNotExist
		} else if denied(err) {
			err = deniedError{err}
		}
		if permanent(reply) || time.Since(since) > limit || ctx.Err() != nil {
			return &fs.PathError{Op: op, Path: path, Err: err}
		}
		select {
		case <-ctx.Done():
		case <-time.After(backoff/2 + rand.N(backoff/2)):
			err = request()
		}
	}
	b.answered.Store(true)
	return nil
}

// denied reports whether the server has refused the credentials, or denied them the request.
func denied(err error) bool {
	reply, _ := errors.AsType[minio.ErrorResponse](err)
	return reply.StatusCode == http.StatusForbidden && reply.Code != "RequestTimeTooSkewed" || reply.Code == "ExpiredToken"
}

// deniedError makes a reply match fs.ErrPermission.
type deniedError struct{ error }

func (e deniedError) Unwrap() []error { return []error{e.error, fs.ErrPermission} }

// transientCodes are worth a retry although their status blames the client. Some S3-compatible servers throttle with status 400.
var transientCodes = []string{
	"RequestTimeout", "IncompleteBody", "BadDigest", "ConditionalRequestConflict",
	"Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled", "SlowDown", "SlowDownRead", "SlowDownWrite",
}

func permanent(reply minio.ErrorResponse) bool {
	switch status := reply.StatusCode; status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return false
	case http.StatusNotImplemented, http.StatusInsufficientStorage:
		return true
	default:
		return status >= 300 && status < 500 && !slices.Contains(transientCodes, reply.Code)
	}
}

// List returns the sorted names of the objects and prefixes in dir.
func (b *Bucket) List(ctx context.Context, dir string) (names []string, err error) {
	prefix := b.key(strings.TrimRight(dir, "/") + "/")
	err = b.retry(ctx, "list", dir, func() error {
		names = nil
		for object := range b.client.Load().ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix}) {
			if object.Err != nil {
				return object.Err
			}
			if object.Key != prefix { // web consoles create such an object for a folder
				names = append(names, strings.TrimPrefix(object.Key, prefix))
			}
		}
		return ctx.Err()
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// Delete removes an object. If path ends with a slash, it removes all objects and unfinished uploads with that prefix.
func (b *Bucket) Delete(ctx context.Context, path string) error {
	if !strings.HasSuffix(path, "/") {
		err := b.retry(ctx, "delete", path, func() error {
			return b.client.Load().RemoveObject(ctx, b.name, b.key(path), minio.RemoveObjectOptions{})
		})
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	names, err := b.List(ctx, path) // first, because it finds the region
	b.abortUploads(ctx, b.key(path))
	for _, name := range names {
		if err == nil {
			err = b.Delete(ctx, path+name)
		}
	}
	return err
}

// Open streams an object, and resumes after a broken connection.
func (b *Bucket) Open(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	d := &download{ctx: ctx, bucket: b, path: path}
	if err := b.retry(ctx, "read", path, d.request); err != nil {
		return nil, 0, err
	}
	return d, d.size, nil
}

// firstWindow is the size of the first request of Peek. Each further request is twice as large.
const firstWindow = 4 << 10

// Peek is Open with ranged requests, so that the server sends little more than the caller reads.
func (b *Bucket) Peek(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	d := &download{ctx: ctx, bucket: b, path: path, window: firstWindow}
	err := b.retry(ctx, "read", path, d.request)
	if reply, _ := errors.AsType[minio.ErrorResponse](err); reply.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return b.Open(ctx, path) // the object is empty
	} else if err != nil {
		return nil, 0, err
	}
	return d, d.size, nil
}

// download belongs to the goroutine that reads it.
type download struct {
	ctx          context.Context
	bucket       *Bucket
	path, etag   string
	offset, size int64
	window       int64         // the size of the next request; 0 is the rest of the object
	body         io.ReadCloser // nil after a failure
}

func (d *download) request() error {
	var o minio.GetObjectOptions
	var err error
	if d.window > 0 {
		err = o.SetRange(d.offset, d.offset+d.window-1)
	} else if d.offset > 0 {
		err = o.SetRange(d.offset, 0)
	}
	if d.offset > 0 {
		err = errors.Join(err, o.SetMatchETag(d.etag))
	}
	if err != nil {
		return err
	}
	body, info, header, err := d.bucket.client.Load().GetObject(d.ctx, d.bucket.name, d.bucket.key(d.path), o)
	if err != nil {
		return err
	}
	d.body, d.window = body, 2*d.window
	if d.offset == 0 {
		d.etag, d.size = info.ETag, info.Size
		_, total, _ := strings.Cut(header.Get("Content-Range"), "/")
		if size, err := strconv.ParseInt(total, 10, 64); err == nil {
			d.size = size
		}
	}
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	if d.offset == d.size {
		return 0, io.EOF
	}
	err = d.bucket.retry(d.ctx, "read", d.path, func() (err error) {
		if d.body == nil {
			if err := d.request(); err != nil {
				return err
			}
		}
		n, err = d.body.Read(p)
		d.offset += int64(n)
		if err != nil {
			_ = d.Close()
		}
		if err == io.EOF && d.size < 0 { // the server did not announce the length
			d.size = d.offset
		}
		if n > 0 || d.offset == d.size {
			return nil
		}
		return err
	})
	return n, err
}

func (d *download) Close() (err error) {
	if d.body != nil {
		err, d.body = d.body.Close(), nil
	}
	return err
}
