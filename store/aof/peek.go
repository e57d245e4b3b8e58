package aof

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/sextantdb/sextant/store/disk"
)

const (
	// AnchorBytes is the distance after which a writer must repeat the position with Summer.Anchor.
	AnchorBytes = 32 << 10
	// windowBytes is how much of a file is searched at a time.
	windowBytes = 64 << 10
	// maxPeekBytes bounds the part of a file that PeekPosition reads.
	maxPeekBytes = 16 << 20
)

// ErrNoAnchor means that the position at the end of a file cannot be found without reading most of the file.
var ErrNoAnchor = errors.New("the append only file has no recent position annotation")

// Source is a file that can be read at any offset.
type Source struct {
	FS   disk.FS
	Path string
	Size int64
}

// OpenAt opens the file for reading from offset.
func (s Source) OpenAt(offset int64) (io.ReadCloser, error) {
	f, _, err := s.FS.Open(s.Path)
	if err != nil {
		return nil, err
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// Read returns up to n bytes from offset.
func (s Source) Read(offset, n int64) ([]byte, error) {
	f, err := s.OpenAt(offset)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p := make([]byte, max(0, min(n, s.Size-offset)))
	_, err = io.ReadFull(f, p)
	return p, err
}

// Key returns the key among the annotations that the file begins with, or 0.
func (s Source) Key() (Key, error) {
	head, err := s.Read(0, 128)
	for line := range bytes.Lines(head) {
		if key := parseKey(bytes.TrimRight(line, "\r\n")); key != 0 || line[0] != '#' {
			return key, err
		}
	}
	return 0, err
}

// checksumLine is a checksum line that a search has found.
type checksumLine struct {
	offset int64
	crc    uint32
}

// checksums returns the authentic checksum lines that start in [from, to) and are followed by one of the texts in
// next, which have the same length.
func (s Source) checksums(key Key, from, to int64, next ...string) (found []checksumLine, err error) {
	p, err := s.Read(from, to-from+int64(checksumLineBytes+len(next[0])))
	if err != nil {
		return nil, err
	}
	for at := 0; ; at++ {
		i := bytes.Index(p[at:], []byte(checksumPrefix))
		at += i
		if i < 0 || from+int64(at) >= to {
			return found, nil
		}
		follows := func(text string) bool { return bytes.HasPrefix(p[at+checksumLineBytes:], []byte(text)) }
		if key.authentic(p[at:], from+int64(at)) && slices.ContainsFunc(next, follows) {
			crc, _ := parseCRC(p[at:])
			found = append(found, checksumLine{from + int64(at), crc})
		}
	}
}

// PeekPosition returns what Reader.Position would return after reading the whole file of records. It reads
// from the last anchor, or from the start of a short file. Otherwise the error is ErrNoAnchor.
func (s Source) PeekPosition() (Position, error) {
	key, err := s.Key()
	if err != nil {
		return Position{}, err
	}
	for to := s.Size; key != 0 && to > max(0, s.Size-maxPeekBytes); to -= windowBytes {
		anchors, err := s.checksums(key, max(0, to-windowBytes), to, positionPrefix, markerPrefix)
		if err != nil {
			return Position{}, err
		}
		for _, a := range slices.Backward(anchors) {
			// The annotation of the last anchor may be torn.
			if at, err := s.positionFrom(verifier{key: key, crc: a.crc, verified: a.offset}); err != nil || at.ID != "" {
				return at, err
			}
		}
	}
	if s.Size > maxPeekBytes {
		return Position{}, ErrNoAnchor
	}
	return s.positionFrom(verifier{})
}

// positionFrom reads from the offset and checksum state in v up to the first incomplete or malformed record.
func (s Source) positionFrom(v verifier) (Position, error) {
	f, err := s.OpenAt(v.verified)
	if err != nil {
		return Position{}, err
	}
	defer f.Close()
	r := NewReader(f, v.verified)
	r.sum, r.size = v, s.Size
	for err == nil {
		_, err = r.Next()
	}
	if errors.Is(err, io.EOF) || errors.Is(err, ErrTruncated) || errors.Is(err, ErrFormat) {
		return r.Position(), nil
	}
	return Position{}, err
}
