package persist

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

// readCounter counts the bytes that are read from a disk.
type readCounter struct {
	disk.FS
	bytes *atomic.Int64
}

type countedFile struct {
	io.ReadSeekCloser
	bytes *atomic.Int64
}

func (c readCounter) Open(path string) (io.ReadSeekCloser, int64, error) {
	f, size, err := c.FS.Open(path)
	return countedFile{f, c.bytes}, size, err
}

func (f countedFile) Read(p []byte) (int, error) {
	n, err := f.ReadSeekCloser.Read(p)
	f.bytes.Add(int64(n))
	return n, err
}

func TestLoadDoesNotRereadATornLargeValue(t *testing.T) {
	const incr, valueBytes = "/d/aofdir/a.aof.1.incr.aof", 8 << 20
	for name, c := range map[string]struct {
		zeros bool // the file has its full length
		reads float64
	}{
		"the file ends early": {reads: 1},
		"zeros follow":        {zeros: true, reads: 2}, // the load, and the search for a checksum
	} {
		t.Run(name, func(t *testing.T) {
			d := disktest.New()
			w := newWorld(t, d, func(st *AOFSettings) { st.RecordChecksums = true })
			require.NoError(t, w.open())
			w.set("small", "v")
			w.committed(w.set("large", strings.Repeat("x", valueBytes)))
			require.NoError(t, w.aof.Close())
			file := d.Content(incr)
			torn := file[:len(file)-valueBytes/8]
			if c.zeros {
				torn = append(torn, make([]byte, valueBytes/8)...)
			}
			d.Put(incr, torn)

			w = newWorld(t, d)
			counter := readCounter{d, new(atomic.Int64)}
			w.aof.o.FS = counter
			require.NoError(t, w.load())
			require.Equal(t, map[string]string{"small": "v"}, w.state())
			require.Less(t, float64(counter.bytes.Load()), (c.reads+0.1)*float64(len(torn)))
		})
	}
}
