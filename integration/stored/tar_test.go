//go:build integration

package stored

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/klauspost/compress/zstd"
)

// pack creates an archive of the directory root, and fails if it exists. It keeps modes, hard links and times in nanoseconds, because
// the shutdown and resume records depend on them.
func pack(root, archive string) error {
	var plain bytes.Buffer
	w := tar.NewWriter(&plain)
	firstNames := map[uint64]string{} // by inode
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		header := &tar.Header{Format: tar.FormatPAX, Name: name, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime()}
		inode := info.Sys().(*syscall.Stat_t).Ino
		var content []byte
		switch {
		case entry.IsDir():
			header.Typeflag = tar.TypeDir
		case firstNames[inode] != "":
			header.Typeflag, header.Linkname = tar.TypeLink, firstNames[inode]
		default:
			firstNames[inode] = name
			content, err = os.ReadFile(filepath.Join(root, name))
			header.Typeflag, header.Size = tar.TypeReg, int64(len(content))
		}
		if err = cmp.Or(err, w.WriteHeader(header)); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err = cmp.Or(err, w.Close()); err != nil {
		return err
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	file, err := os.OpenFile(archive, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(encoder.EncodeAll(plain.Bytes(), nil))
	return cmp.Or(err, file.Close())
}

// unpack extracts the contents of one top-level folder of an archive into dir.
func unpack(archive, folder, dir string) error {
	compressed, err := os.ReadFile(archive)
	if err != nil {
		return err
	}
	decoder, err := zstd.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return err
	}
	defer decoder.Close()
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()

	r, found := tar.NewReader(decoder), false
	for {
		header, err := r.Next()
		switch {
		case errors.Is(err, io.EOF) && found:
			return nil
		case err != nil:
			return fmt.Errorf("reading %s from %s: %w", folder, archive, err)
		}
		name, inFolder := strings.CutPrefix(header.Name, folder+"/")
		if !inFolder {
			continue
		}
		found = true
		switch header.Typeflag {
		case tar.TypeDir:
			err = root.Mkdir(name, fs.FileMode(header.Mode))
		case tar.TypeLink:
			err = root.Link(strings.TrimPrefix(header.Linkname, folder+"/"), name)
		default:
			err = extractFile(root, name, header, r)
		}
		if err != nil {
			return err
		}
	}
}

func extractFile(root *os.Root, name string, header *tar.Header, r io.Reader) error {
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if err := root.WriteFile(name, content, fs.FileMode(header.Mode)); err != nil {
		return err
	}
	return root.Chtimes(name, header.ModTime, header.ModTime)
}
