package bucket

import (
	"errors"
	"net/http"
	"regexp"

	"github.com/minio/minio-go/v7"
)

// regionalClient signs its requests for one region. It is immutable.
type regionalClient struct {
	*minio.Core
	host     string
	ipv4Only bool // it avoids the dual-stack names of Amazon S3, which a private endpoint may not cover
	options  minio.Options
}

func newRegionalClient(host string, ipv4Only bool, o minio.Options) (*regionalClient, error) {
	core, err := minio.NewCore(host, &o)
	if err == nil && ipv4Only {
		core.SetS3EnableDualstack(false)
	}
	return &regionalClient{core, host, ipv4Only, o}, err
}

// regionName restricts the region of a reply, which becomes part of a host name.
var regionName = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,64}$`)

// inRegion runs a request, and repeats it once if the reply says that the bucket is in another region. Later requests use that
// region. The library does this only if no region is configured, but EKS sets AWS_REGION to the region of the cluster.
func (b *Bucket) inRegion(request func() error) error {
	used := b.client.Load()
	err := request()
	reply, _ := errors.AsType[minio.ErrorResponse](err)
	misdirected := reply.StatusCode == http.StatusBadRequest || reply.StatusCode == http.StatusMovedPermanently || reply.StatusCode == http.StatusTemporaryRedirect
	if !misdirected || reply.Region == used.options.Region || !regionName.MatchString(reply.Region) {
		return err
	}
	o := used.options
	o.Region = reply.Region
	moved, err := newRegionalClient(used.host, used.ipv4Only, o)
	if err != nil {
		return err
	}
	b.client.CompareAndSwap(used, moved)
	return request()
}
