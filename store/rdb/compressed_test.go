package rdb

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
)

// compressedSamples returns a file of Valkey 9.1 without a CRC, compressed by the programs lz4 (-B4 -BD -BX) and zstd, behind
// Valkey 9.2's envelope.
func compressedSamples(t testing.TB) (samples [][]byte) {
	for _, name := range []string{"testdata/valkey-lz4.rdb", "testdata/valkey-zstd.rdb"} {
		file, err := os.ReadFile(name)
		require.NoError(t, err)
		samples = append(samples, file)
	}
	return samples
}

func lz4File(t testing.TB, content []byte, options ...lz4.Option) []byte {
	file := bytes.NewBufferString("VCS\x01\x01\x00\x01")
	w := lz4.NewWriter(file)
	require.NoError(t, w.Apply(append(options, lz4.BlockSizeOption(lz4.Block64Kb))...))
	_, err := w.Write(content)
	require.NoError(t, errors.Join(err, w.Close()))
	return file.Bytes()
}

func TestCompressedFileIsReadUpToItsEnd(t *testing.T) {
	for _, file := range compressedSamples(t) {
		require.True(t, Begins(file[:MagicBytes]))
		// A connection blocks after the snapshot, so reading on must not be necessary.
		blocked := io.MultiReader(iotest.OneByteReader(bytes.NewReader(file)), iotest.ErrReader(os.ErrDeadlineExceeded))
		for rest, src := range map[string]io.Reader{"": blocked, "end mark": strings.NewReader(string(file) + "end mark")} {
			items, r, err := readAll(src, ReaderOptions{})
			require.NoError(t, err)
			keys := map[string]string{}
			for _, it := range items {
				if it.Kind == KindKey {
					keys[it.Key] = it.Val
				}
			}
			require.Equal(t, map[string]string{"k": "v", "long": strings.Repeat("0123456789", 30000), "zeros": string(make([]byte, 300000)) + "x"}, keys)
			require.EqualValues(t, len(file), r.Offset())
			require.Equal(t, rest, string(r.Rest()))
			require.False(t, r.Unchecked(), "the frame has a checksum")
		}
	}
}

func TestCompressedFileWithoutAnyChecksumIsUnchecked(t *testing.T) {
	_, r, err := readAll(bytes.NewReader(lz4File(t, []byte("VALKEY081\xff"+noChecksum), lz4.ChecksumOption(false))), ReaderOptions{})
	require.NoError(t, err)
	require.True(t, r.Unchecked())
}

func TestDamagedCompressedFileIsRefused(t *testing.T) {
	for _, file := range compressedSamples(t) {
		want, _, err := readAll(bytes.NewReader(file), ReaderOptions{})
		require.NoError(t, err)
		for at := range file {
			if at > 60 && at < len(file)-20 && at%37 != 0 {
				continue
			}
			_, _, err := readAll(bytes.NewReader(file[:at]), ReaderOptions{})
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, "cut at %d", at)
			flipped := bytes.Clone(file)
			flipped[at] ^= 1
			got, _, err := readAll(bytes.NewReader(flipped), ReaderOptions{})
			require.True(t, err != nil || slices.Equal(want, got), "bit flipped at %d", at)
		}
	}
	empty := []byte("VALKEY081\xff" + noChecksum)
	for reason, file := range map[string][]byte{
		"continues after the end":   lz4File(t, append(bytes.Clone(empty), 0)),
		"Wrong signature":           lz4File(t, lz4File(t, empty)),
		"codec 3":                   []byte("VCS\x01\x03\x00\x01.."),
		"version 2":                 []byte("VCS\x02\x01\x00\x01.."),
		"content 2":                 []byte("VCS\x01\x01\x00\x02.."),
		"window size exceeded":      []byte("VCS\x01\x02\x00\x01\x28\xb5\x2f\xfd\x00\xa0" + strings.Repeat("\x00", 20)),
		"an LZ4 frame was expected": []byte("VCS\x01\x01\x00\x01" + string(empty)),
	} {
		_, _, err := readAll(bytes.NewReader(file), ReaderOptions{})
		require.ErrorContains(t, err, reason)
	}
}

func FuzzCompressedReader(f *testing.F) {
	for _, file := range append(compressedSamples(f), lz4File(f, fileOf(), lz4.ChecksumOption(false))) {
		f.Add(file[envelopeBytes:], file[4] == envelopeZstd)
	}
	f.Fuzz(func(t *testing.T, frame []byte, isZstd bool) {
		file := append([]byte("VCS\x01\x01\x00\x01"), frame...)
		if isZstd {
			file[4] = envelopeZstd
		}
		budget := int64(16 << 20)
		_, r, _ := readAll(bytes.NewReader(file), ReaderOptions{AcceptNewer: true, Reserve: func(n int64) error {
			budget -= n
			if budget < 0 {
				return io.ErrShortBuffer
			}
			return nil
		}})
		require.LessOrEqual(t, r.Offset(), int64(len(file)))
	})
}
