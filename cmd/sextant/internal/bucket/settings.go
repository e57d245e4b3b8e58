package bucket

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
)

// The part size and the addressing style take the values of multipart_chunksize and addressing_style in the AWS CLI. That program has no
// variables for them. Its configuration file is not read, because an existing one would change the memory and the hosts of a backup job.

const (
	defaultPartBytes = 8 << 20
	// minPartBytes and maxPartBytes are the limits of S3.
	minPartBytes, maxPartBytes = 5 << 20, 5 << 30
)

var sizeWithUnit = regexp.MustCompile(`^([0-9]{1,10}) ?(?:([kmg])i?b)?$`)

// partBytesSetting returns the size of the first parts of an upload. As in the AWS CLI, MB means MiB.
func partBytesSetting() (int, error) {
	value := os.Getenv("SEXTANT_S3_MULTIPART_CHUNKSIZE")
	if value == "" {
		return defaultPartBytes, nil
	}
	if match := sizeWithUnit.FindStringSubmatch(strings.ToLower(value)); match != nil {
		number, _ := strconv.Atoi(match[1]) // it has at most ten digits
		unit := map[string]int{"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}[match[2]]
		if number <= maxPartBytes/unit && number*unit >= minPartBytes {
			return number * unit, nil
		}
	}
	return 0, errors.New("SEXTANT_S3_MULTIPART_CHUNKSIZE must be a size from 5MB to 5GB, such as 64MB")
}

func addressingSetting() (minio.BucketLookupType, error) {
	switch strings.ToLower(os.Getenv("SEXTANT_S3_ADDRESSING_STYLE")) {
	case "", "auto":
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "virtual":
		return minio.BucketLookupDNS, nil
	}
	return 0, errors.New("SEXTANT_S3_ADDRESSING_STYLE must be auto, path or virtual")
}

// ipv4OnlySetting reports whether Amazon's dual-stack hosts are turned off. Unlike in AWS's tools, they are the default, because a
// machine with only IPv6 needs them.
func ipv4OnlySetting() bool {
	return strings.EqualFold(os.Getenv("AWS_USE_DUALSTACK_ENDPOINT"), "false")
}
