package aof

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
)

// Checksums are annotations, which Redis skips:
//
//	#CRCKEY:<key>      starts a run of checked bytes
//	#CRC:<crc>:<tag>   follows every write, outside any transaction
//
// crc is the CRC-32C of all bytes from the start of the last key line to the start of the checksum line. tag is
// derived from the key and the line's file offset. Clients do not know the key, so a search that does not
// follow the record structure can tell a checksum line from a value that imitates one.
const (
	keyPrefix      = "#CRCKEY:"
	checksumPrefix = "#CRC:"
	crcBytes       = 4
	tagBytes       = 6
	// checksumLineBytes includes the line end.
	checksumLineBytes = len(checksumPrefix) + 2*crcBytes + 1 + 2*tagBytes + 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Key authenticates the checksum lines of one file. The zero Key means that there is none.
type Key uint64

// NewKey returns a random Key.
func NewKey() Key {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return Key(binary.BigEndian.Uint64(b[:]) | 1)
}

// parseKey decodes a key line without its line end. It returns 0 for any other line.
func parseKey(line []byte) Key {
	var b [8]byte
	digits, ok := bytes.CutPrefix(line, []byte(keyPrefix))
	if !ok || len(digits) != 2*len(b) {
		return 0
	}
	if _, err := hex.Decode(b[:], digits); err != nil {
		return 0
	}
	return Key(binary.BigEndian.Uint64(b[:]))
}

// appendLine appends the checksum line that starts at a file offset.
func (k Key) appendLine(b []byte, crc uint32, offset int64) []byte {
	tag := (uint64(k) + uint64(offset)) * 0x9e3779b97f4a7c15
	tag = (tag ^ tag>>32) * 0x9e3779b97f4a7c15
	var raw [8]byte
	binary.BigEndian.PutUint32(raw[:], crc)
	b = hex.AppendEncode(append(b, checksumPrefix...), raw[:crcBytes])
	binary.BigEndian.PutUint64(raw[:], tag)
	b = hex.AppendEncode(append(b, ':'), raw[:tagBytes])
	return append(b, '\r', '\n')
}

// authentic reports whether p begins with a checksum line that was written at that file offset.
func (k Key) authentic(p []byte, offset int64) bool {
	var want [checksumLineBytes]byte
	crc, ok := parseCRC(p)
	return ok && bytes.HasPrefix(p, k.appendLine(want[:0], crc, offset))
}

// parseCRC decodes the CRC of the checksum line that p begins with.
func parseCRC(p []byte) (crc uint32, ok bool) {
	var b [crcBytes]byte
	digits, ok := bytes.CutPrefix(p, []byte(checksumPrefix))
	if !ok || len(digits) < 2*len(b) {
		return 0, false
	}
	_, err := hex.Decode(b[:], digits[:2*len(b)])
	return binary.BigEndian.Uint32(b[:]), err == nil
}

// Summer computes the checksum lines of a file that is being written. The zero Summer produces none.
type Summer struct {
	key    Key
	crc    uint32
	offset int64 // file offset after the bytes added so far
	sealed int64 // file offset after the last checksum line
}

// Begin appends a key line to b. offset is the file offset at which that line will be written.
func (s *Summer) Begin(b []byte, key Key, offset int64) []byte {
	*s = Summer{key: key, offset: offset, sealed: offset}
	start := len(b)
	b = fmt.Appendf(b, "%s%016x\r\n", keyPrefix, uint64(key))
	s.Add(b[start:])
	return b
}

// Active reports whether Begin has been called.
func (s *Summer) Active() bool { return s.key != 0 }

// Add accounts for the next bytes of the file.
func (s *Summer) Add(p []byte) {
	if s.Active() {
		s.crc = crc32.Update(s.crc, castagnoli, p)
		s.offset += int64(len(p))
	}
}

// Seal appends a checksum line to b, unless nothing was added since the last one.
func (s *Summer) Seal(b []byte) []byte {
	if s.offset == s.sealed {
		return b
	}
	start := len(b)
	b = s.key.appendLine(b, s.crc, s.offset)
	s.Add(b[start:])
	s.sealed = s.offset
	return b
}

// Anchor appends p between two checksum lines, where PeekPosition can find and verify it.
func (s *Summer) Anchor(b []byte, p Position) []byte {
	b = s.Seal(b)
	start := len(b)
	b = p.AppendTo(b)
	s.Add(b[start:])
	return s.Seal(b)
}

// ChecksumError reports that some byte in the range [From, To) of a file differs from what was written.
type ChecksumError struct{ From, To int64 }

func (e *ChecksumError) Error() string {
	return fmt.Sprintf("checksum mismatch between offset %d and offset %d", e.From, e.To)
}

// verifier checks the checksum lines of a file that is being read.
type verifier struct {
	key      Key
	crc      uint32
	verified int64 // file offset after the last valid checksum line, or of the last key line
	gaps     []gap // of earlier runs

	skipped func(offset int64) // see Reader.SkipChecksums
}

// gap is the end of a run that no checksum line covers: a torn write, or records that another server appended.
type gap struct {
	key      Key
	from, to int64
}

func (v *verifier) add(p []byte) {
	if v.key != 0 {
		v.crc = crc32.Update(v.crc, castagnoli, p)
	}
}

// line accounts for an annotation or a record header, with its line end, that starts at offset.
func (v *verifier) line(raw []byte, offset int64) error {
	switch end := offset + int64(len(raw)); {
	case v.skipped != nil && bytes.HasPrefix(raw, []byte(keyPrefix)):
		v.skipped(offset)
	case bytes.HasPrefix(raw, []byte(keyPrefix)):
		key := parseKey(bytes.TrimRight(raw, "\r\n"))
		if key == 0 {
			return &ChecksumError{From: offset, To: end}
		}
		*v = verifier{key: key, verified: offset, gaps: v.gapsUpTo(offset)}
	case v.key != 0 && bytes.HasPrefix(raw, []byte(checksumPrefix)):
		if crc, ok := parseCRC(raw); !ok || crc != v.crc || len(raw) != checksumLineBytes {
			return &ChecksumError{From: v.verified, To: end}
		}
		v.verified = end
	}
	v.add(raw)
	return nil
}

func (v *verifier) gapsUpTo(offset int64) []gap {
	if v.key == 0 || v.verified >= offset {
		return v.gaps
	}
	return append(v.gaps, gap{v.key, v.verified, offset})
}

// SkipChecksums makes r verify nothing, and report the offset of each key line instead. REQUIRES: r has not read yet.
func (r *Reader) SkipChecksums(keyLine func(offset int64)) { r.sum.skipped = keyLine }

// Verified returns an offset between records up to which the checksums that were read have matched.
func (r *Reader) Verified() int64 { return r.sum.verified }

// CheckGaps completes the verification after Next has failed or reached the end. A damaged length can make
// a record swallow a checksum line, or look like a torn tail. CheckGaps therefore searches the bytes
// of src that no checksum has covered, and returns a *ChecksumError if they contain a checksum line.
func (r *Reader) CheckGaps(src Source) error {
	for _, g := range r.sum.gapsUpTo(src.Size) {
		for from := g.from; from < g.to; from += windowBytes {
			found, err := src.checksums(g.key, from, min(from+windowBytes, g.to), "")
			if err != nil {
				return err
			}
			if len(found) > 0 {
				return &ChecksumError{From: g.from, To: found[0].offset + int64(checksumLineBytes)}
			}
		}
	}
	return nil
}
