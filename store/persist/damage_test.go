package persist

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A cluster node moves a damaged file aside. The last bytes of this one look like the end of a plain RDB with a wrong checksum.
func TestUnsupportedCompressedFileIsNotDamage(t *testing.T) {
	b := newBench(t)
	b.fs.Put("/data/dump.rdb", []byte("VCS\x01\x09\x00\x01frame\xff12345678"))
	_, _, err := b.load(LoadOptions{})
	require.ErrorContains(t, err, "codec 9")
	require.NotErrorIs(t, err, ErrDamaged)
}
