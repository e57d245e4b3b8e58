package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// abortTimeout bounds the cleanup of a failed upload.
const abortTimeout = 5 * time.Second

// partSize is constant for the first 8,192 parts, because Cloudflare R2 requires equal parts. It then doubles every 256 parts up to
// 1 GiB, so that the 10,000 parts that S3 allows hold more than 500 GiB.
func (b *Bucket) partSize(number int) int {
	doublings := max(number-8192+255, 0) / 256
	return max(b.partBytes, min(b.partBytes<<doublings, 1<<30))
}

// fewestParts is the lowest known limit on the parts of an upload, which is Scaleway's.
const fewestParts = 1000

// explainPartLimit adds the remedy if a service may have refused a part for its number.
func explainPartLimit(err error, number int) error {
	if reply, _ := errors.AsType[minio.ErrorResponse](err); number <= fewestParts || reply.StatusCode != http.StatusBadRequest {
		return err
	}
	return fmt.Errorf("%w (the service refused part %d; if it limits the number of parts, raise SEXTANT_S3_MULTIPART_CHUNKSIZE)", err, number)
}

// maxBufferedParts bounds the memory of all uploads of the process. No upload waits for a buffer while it keeps an idle one.
const maxBufferedParts = 8

// BufferBytes returns the memory that all uploads of the process can hold, with parts of their first size.
func BufferBytes() int64 {
	size, _ := partBytesSetting() // opening the bucket reports an invalid one
	return maxBufferedParts * int64(max(size, defaultPartBytes))
}

var (
	bufferedParts = make(chan struct{}, maxBufferedParts)
	partBuffers   = sync.Pool{New: func() any { return new(bytes.Buffer) }}
)

// readPart returns the next part, which is short at the end of the input. Unless it fails, the caller must call releasePart.
func readPart(ctx context.Context, from io.Reader, size int) (*bytes.Buffer, error) {
	select {
	case bufferedParts <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	buffer := partBuffers.Get().(*bytes.Buffer)
	buffer.Reset()
	buffer.Grow(size + bytes.MinRead)
	if _, err := buffer.ReadFrom(io.LimitReader(from, int64(size))); err != nil {
		releasePart(buffer)
		return nil, err
	}
	return buffer, nil
}

func releasePart(buffer *bytes.Buffer) {
	partBuffers.Put(buffer)
	<-bufferedParts
}

// contentMD5 is the checksum that all S3 servers verify, and that Object Lock requires.
func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Put uploads a stream of unknown length. It holds up to two parts in memory.
func (b *Bucket) Put(ctx context.Context, path string, from io.Reader) error {
	key := b.key(path)
	first, err := readPart(ctx, from, b.partSize(1))
	if err != nil {
		return err
	}
	if data := first.Bytes(); len(data) < b.partSize(1) {
		defer releasePart(first)
		return b.retry(ctx, "write", path, func() error { return b.putObject(ctx, key, data) })
	}
	var id string
	err = b.retry(ctx, "write", path, func() (err error) {
		id, err = b.client.Load().NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{ServerSideEncryption: b.encryption})
		return err
	})
	if err != nil {
		releasePart(first)
		return err
	}
	if err = b.putParts(ctx, path, id, first, from); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = b.retry(ctx, "abort", path, func() error { return b.client.Load().AbortMultipartUpload(ctx, b.name, key, id) })
	}
	return err
}

// putObject waits up to abortTimeout for the response after ctx ends. The server may otherwise store the object after the caller's
// cleanup has deleted it.
func (b *Bucket) putObject(ctx context.Context, key string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	request, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(abortTimeout, cancel) })
	defer stop()
	_, err := b.client.Load().PutObject(request, b.name, key, bytes.NewReader(data), int64(len(data)), contentMD5(data), "",
		minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: b.encryption})
	return err
}

// Create uploads an object in one conditional request.
func (b *Bucket) Create(ctx context.Context, path string, size int64, contents func() io.Reader) error {
	sum, o := md5.New(), minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: b.encryption}
	if _, err := io.Copy(sum, contents()); err != nil {
		return err
	}
	o.SetMatchETagExcept("*")
	err := b.retry(ctx, "write", path, func() error {
		_, err := b.client.Load().PutObject(ctx, b.name, b.key(path), contents(), size, base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", o)
		return err
	})
	if reply, _ := errors.AsType[minio.ErrorResponse](err); reply.StatusCode == http.StatusPreconditionFailed {
		return &fs.PathError{Op: "write", Path: path, Err: fs.ErrExist}
	}
	return err
}

// putParts sends each part while it reads the next, and completes the upload. It releases current.
func (b *Bucket) putParts(ctx context.Context, path, id string, current *bytes.Buffer, from io.Reader) error {
	var parts []minio.CompletePart
	var size int64
	key, sent := b.key(path), make(chan error, 1)
	for current.Len() > 0 {
		number, data := len(parts)+1, current.Bytes()
		var part minio.ObjectPart
		sending := current
		go func() {
			defer releasePart(sending)
			sent <- b.retry(ctx, "write", path, func() (err error) {
				part, err = b.client.Load().PutObjectPart(ctx, b.name, key, id, number, bytes.NewReader(data), int64(len(data)),
					minio.PutObjectPartOptions{Md5Base64: contentMD5(data), DisableContentSha256: true})
				return err
			})
		}()
		var readErr error
		current, readErr = readPart(ctx, from, b.partSize(number+1))
		if err := cmp.Or(explainPartLimit(<-sent, number), readErr); err != nil {
			if readErr == nil {
				releasePart(current)
			}
			return err
		}
		parts, size = append(parts, minio.CompletePart{PartNumber: number, ETag: part.ETag}), size+int64(len(data))
	}
	releasePart(current)
	return b.retry(ctx, "write", path, func() error {
		_, err := b.client.Load().CompleteMultipartUpload(ctx, b.name, key, id, parts, minio.PutObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchUpload { // an attempt whose response was lost may have succeeded
			if info, err := b.client.Load().StatObject(ctx, b.name, key, minio.StatObjectOptions{}); err != nil || info.Size == size {
				return err
			}
		}
		return err
	})
}

// abortUploads frees the parts that a killed process has left under prefix, if the credentials allow it. It lists the uploads of
// the whole bucket, because MinIO does not list them by prefix.
func (b *Bucket) abortUploads(ctx context.Context, prefix string) {
	for upload := range b.client.Load().ListIncompleteUploads(ctx, b.name, "", true) {
		if upload.Err == nil && strings.HasPrefix(upload.Key, prefix) {
			_ = b.client.Load().AbortMultipartUpload(ctx, b.name, upload.Key, upload.UploadID)
		}
	}
}
