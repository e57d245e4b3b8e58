package main

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cmd/sextant/internal/bucket"
	"github.com/sextantdb/sextant/cmd/sextant/internal/codec"
)

// urlScheme also matches a URL whose slashes were merged by path cleaning. A single letter is a drive.
var urlScheme = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]+:/+`)

// checkLocalPath refuses a URL, which the file system would accept as a relative path. The error omits any credentials in it.
func checkLocalPath(path string) error {
	if scheme := urlScheme.FindString(path); scheme != "" {
		return session.Errorf("A backup is at a local path or at s3://bucket/prefix. --undo-dir is a local path.", "%s URLs are not supported here", scheme)
	}
	return nil
}

// storageFlags select how a command reaches and encodes the files of a backup.
type storageFlags struct {
	command                               *cobra.Command
	writes, compress, instanceCredentials bool
	recipients                            []string
	identity                              string
}

func (f *storageFlags) add(c *cobra.Command) {
	f.command = c
	c.Flags().BoolVar(&f.instanceCredentials, "instance-credentials", false, "access the bucket with the IAM role of the instance, task or Pod")
	if f.writes {
		c.Flags().BoolVar(&f.compress, "compress", false, "compress the files with zstd (default true for a bucket)")
		c.Flags().StringArrayVar(&f.recipients, "encrypt-to", nil, "encrypt the files to this age public `key` (repeatable)")
	} else {
		c.Flags().StringVar(&f.identity, "identity", "", "`file` with the age private key of an encrypted backup")
	}
}

// apply sets the storage and the codec for the backup at path.
func (f *storageFlags) apply(opts *session.Options, path string) (err error) {
	inBucket := strings.HasPrefix(path, bucket.Scheme)
	if inBucket {
		opts.Storage, err = bucket.New(path, f.instanceCredentials)
	} else {
		err = checkLocalPath(path)
	}
	switch {
	case err != nil:
	case f.writes:
		opts.Codec, err = codec.ForWriting(f.compress || inBucket && !f.command.Flags().Changed("compress"), f.recipients)
	default:
		opts.Codec, err = codec.ForReading(f.identity)
	}
	return err
}
