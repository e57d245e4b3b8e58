package persist

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

const firstIncr = "/d/aofdir/a.aof.1.incr.aof"

func checked(st *AOFSettings) { st.RecordChecksums, st.Positions, st.Fsync = true, true, FsyncNo }

// checkedWorld opens an AOF with checksums and positions.
func checkedWorld(t *testing.T, d *disktest.Disk, change ...func(*AOFSettings)) *world {
	w := newWorld(t, d, append(change, checked)...)
	w.journal.Reset(journal.History{ID: "first"}, 1000, false)
	require.NoError(t, w.open())
	return w
}

// commit writes one unit of SET commands, given as pairs of key and value.
func (w *world) commit(pairs ...string) {
	var e journal.Effects
	for i := 0; i < len(pairs); i += 2 {
		w.put(pairs[i], pairs[i+1])
		e.AppendEncoded(0, []byte(recordOf("SET", pairs[i], pairs[i+1])))
	}
	w.journal.Append(&e)
	_ = w.aof.Flush(false) // some tests fill the disk
}

// replayed loads the files of d without touching a store, and returns the commands that took effect.
func replayed(w *world, d *disktest.Disk) (commands string, got AOFLoadResult, err error) {
	o := w.aof.o
	o.FS, o.Listener = d, nil
	a := NewAOF(o)
	if err := a.Bad(); err != nil {
		return "", got, err
	}
	var all []byte
	done, multi := 0, false
	got, err = a.Load(w.t.Context(), w.loader, AOFLoad{
		Reset: func() { all, multi = all[:done], false },
		Known: func(name []byte) bool { return strings.Contains(" SET SELECT MULTI EXEC ", " "+string(name)+" ") },
		Apply: func(argv [][]byte) error {
			all = append(append(all, bytes.Join(argv, []byte{' '})...), '\n')
			multi = value.EqualFold(argv[0], "multi") || multi && !value.EqualFold(argv[0], "exec")
			if !multi {
				done = len(all)
			}
			return nil
		},
	})
	return string(all), got, err
}

// withFile copies a disk and replaces one file in the copy.
func withFile(d *disktest.Disk, path string, content []byte) *disktest.Disk {
	c := disktest.New()
	for _, name := range d.Names() {
		c.Put(name, d.Content(name))
	}
	c.Put(path, content)
	return c
}

// sampleAOF has a base of commands and an incremental file with two runs of checksums.
func sampleAOF(t *testing.T, seed uint64) *disktest.Disk {
	rnd := rand.New(rand.NewPCG(seed, 2))
	plain := func(st *AOFSettings) { st.RDBPreamble, st.Timestamps = false, seed%2 == 1 }
	w := newWorld(t, disktest.New(), plain, checked)
	w.put("in", "the base")
	require.NoError(t, w.aof.Open(t.Context()))
	for range 2 {
		for i := range 3 {
			w.commit("k"+strconv.Itoa(i), strings.Repeat("v", rnd.IntN(40)))
		}
		w.commit("a", "1", "b", "2")
		w.commit("last", strings.Repeat("v", 12)) // a flip makes this length reach past the end of the file
		require.NoError(t, w.aof.Close())
		w = checkedWorld(t, w.disk, plain)
	}
	return w.disk
}

func TestNoBitFlipLoadsAsWrongData(t *testing.T) {
	w := newWorld(t, disktest.New(), checked)
	for seed := range uint64(2) {
		d := sampleAOF(t, seed)
		want, _, err := replayed(w, d)
		require.NoError(t, err)
		for _, path := range d.Names() {
			good := d.Content(path)
			for bit := int(seed); bit < 8*len(good); bit += 2 * stride() {
				bad := bytes.Clone(good)
				bad[bit/8] ^= 1 << (bit % 8)
				flipped := withFile(d, path, bad)
				got, _, err := replayed(w, flipped)
				if err == nil {
					require.Equal(t, want, got, "%s: byte %d, bit %d", path, bit/8, bit%8)
					continue
				}
				require.ErrorIs(t, err, ErrDamaged, "%s: byte %d, bit %d", path, bit/8, bit%8)
				require.Equal(t, bad, flipped.Content(path), "a damaged file is left as it is")
				if !strings.HasSuffix(path, ".manifest") {
					require.Regexp(t, `a\.aof\.1\.(base|incr)\.aof.*offset \d+`, err.Error())
				}
			}
		}
	}
}

// A wrong length can end exactly on the line end of the last checksum, so that the file still parses.
func TestSwallowedChecksumIsDamage(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	w.commit("k", "0123456789")
	good := w.disk.Content(firstIncr)
	line := len(good) - bytes.LastIndexByte(good, '#')
	w.disk.Put(firstIncr, bytes.Replace(good, []byte("$10"), fmt.Appendf(nil, "$%d", 10+line), 1))
	_, _, err := replayed(newWorld(t, disktest.New(), checked), w.disk)
	require.ErrorIs(t, err, ErrDamaged)
}

// The values are copies of the file itself, and so contain its key, checksum and position lines.
func TestEveryCutLoadsAndPeeksAlike(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	w.commit("pad", strings.Repeat("x", aof.AnchorBytes))
	from := len(w.disk.Content(firstIncr)) - 150
	w.commit("a", "1", "b", "\r\n#REPL:first:999999")
	w.journal.AppendControl([]byte(recordOf("PING")))
	w.journal.ForkHistory("second", false)
	w.commit("head", string(w.disk.Content(firstIncr)[:60]))
	w.commit("tail", string(w.disk.Content(firstIncr)[from:]), "c", "3")
	file := w.disk.Content(firstIncr)
	reader := newWorld(t, disktest.New(), checked)
	whole, _, err := replayed(reader, w.disk)
	require.NoError(t, err)
	for cut := from; cut <= len(file); cut += stride() {
		d := withFile(w.disk, firstIncr, file[:cut])
		o := reader.aof.o
		o.FS = d
		peeked, err := NewAOF(o).PeekPosition()
		require.NoError(t, err)
		commands, got, err := replayed(reader, d)
		require.NoError(t, err, "cut at %d", cut)
		require.True(t, strings.HasPrefix(whole, commands))
		require.Equal(t, got.Replication, peeked, "cut at %d", cut)
	}
}

// countingFS counts the bytes that are read.
type countingFS struct {
	*disktest.Disk
	read int
}

type countingFile struct {
	io.ReadSeeker
	fs *countingFS
}

func (c *countingFS) Open(path string) (io.ReadSeekCloser, int64, error) {
	size, err := c.Size(path)
	return countingFile{bytes.NewReader(c.Content(path)), c}, size, err
}

func (countingFile) Close() error { return nil }

func (f countingFile) Read(p []byte) (int, error) {
	n, err := f.ReadSeeker.Read(p)
	f.fs.read += n
	return n, err
}

var _ disk.FS = (*countingFS)(nil)

func TestPeekPositionReadsOnlyTheTail(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	for _, size := range []int{1 << 20, 100, 1 << 20, 20 << 10} {
		for range 3 {
			w.commit("k", strings.Repeat("v", size))
		}
		fsys := &countingFS{Disk: w.disk}
		o := w.aof.o
		o.FS = fsys
		at, err := NewAOF(o).PeekPosition()
		require.NoError(t, err)
		require.Equal(t, &rdb.Replication{ID: "first", Offset: w.journal.Offset()}, at)
		require.Less(t, fsys.read, 200<<10)
	}
}

func TestPeekPositionOfABase(t *testing.T) {
	want := &rdb.Replication{ID: strings.Repeat("a", 40), Offset: 77}
	for _, preamble := range []bool{true, false} {
		w := newWorld(t, disktest.New(), checked, func(st *AOFSettings) { st.RDBPreamble = preamble })
		at, err := w.aof.PeekPosition()
		require.NoError(t, err)
		require.Nil(t, at)
		w.aof.o.Replication = func() *rdb.Replication { return want }
		w.put("k", "v")
		require.NoError(t, w.aof.Open(t.Context()))
		at, err = w.aof.PeekPosition()
		require.NoError(t, err)
		require.Equal(t, want, at)
		at, err = w.loader.PeekPosition("/d/aofdir/a.aof.1.base.rdb")
		require.NoError(t, err)
		require.Equal(t, preamble, at != nil)
	}
}

func TestEditedAndForeignRecordsLoad(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	w.commit("a", "1")
	w.commit("b", "2")
	require.NoError(t, w.aof.Close())
	d := w.disk
	d.Put(firstIncr, append(d.Content(firstIncr), recordOf("SET", "redis", "3")...))
	w = checkedWorld(t, d)
	w.commit("c", "4")
	require.NoError(t, w.aof.Close())
	require.Equal(t, map[string]string{"a": "1", "b": "2", "redis": "3", "c": "4"}, checkedWorld(t, d).state())

	edited := bytes.Replace(d.Content(firstIncr), []byte(recordOf("SET", "b", "2")), nil, 1)
	d.Put(firstIncr, edited)
	require.ErrorContains(t, newWorld(t, d, checked).load(), "--accept-edits")
	d.Put(firstIncr, regexp.MustCompile(`(?m)^#CRCKEY:.*\n`).ReplaceAll(edited, nil))
	w = checkedWorld(t, d)
	w.commit("d", "5")
	require.Equal(t, map[string]string{"a": "1", "redis": "3", "c": "4", "d": "5"}, checkedWorld(t, d.Kill()).state())
}

func TestChecksumsSurvivePartialWrites(t *testing.T) {
	for space := 0; space < 160; space += 7 {
		w := checkedWorld(t, disktest.New())
		w.disk.SetSpace(space)
		if space%2 == 0 {
			w.disk.Fail("truncate", syscall.EIO)
		}
		w.commit("a", "1")
		w.disk.SetSpace(-1)
		w.commit("b", "2")
		require.NoError(t, w.aof.Failed())
		require.Equal(t, w.state(), checkedWorld(t, w.disk.Kill()).state())
	}
}

func FuzzChecksummedAOF(f *testing.F) {
	f.Add([]byte("value"), uint(300), uint(0))
	f.Add([]byte("\r\n#CRC:00000000:000000000000\r\n#REPL:x:9\r\n"), uint(700), uint(20))
	f.Fuzz(func(t *testing.T, value []byte, bit, cut uint) {
		w := checkedWorld(t, disktest.New())
		w.commit("a", string(value), "b", "2")
		w.commit("c", string(value))
		reader := newWorld(t, disktest.New(), checked)
		want, _, err := replayed(reader, w.disk)
		require.NoError(t, err)
		file := w.disk.Content(firstIncr)

		d := w.disk.Kill()
		d.Put(firstIncr, file[:cut%uint(len(file))])
		got, _, err := replayed(reader, d)
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(want, got))

		file[bit/8%uint(len(file))] ^= 1 << (bit % 8)
		d.Put(firstIncr, file)
		if got, _, err = replayed(reader, d); err == nil {
			require.Equal(t, want, got)
		} else {
			require.ErrorIs(t, err, ErrDamaged)
		}

		d.Put(firstIncr, value)
		_, _ = aof.Source{FS: d, Path: firstIncr, Size: int64(len(value))}.PeekPosition() // must not panic
	})
}

// A shutdown relies on this: after Flush, files that a full sync has outdated do not count as complete.
func TestFlushNoticesAFullSync(t *testing.T) {
	for range 20 {
		w := checkedWorld(t, disktest.New())
		w.commit("k", "v")
		w.journal.Reset(journal.History{ID: "other"}, 5, true)
		require.NoError(t, w.aof.Flush(true))
		require.True(t, w.aof.Waiting())
	}
}

// A rewrite with the AOF off leaves no incremental file, so the next start numbers them from 1 again.
func TestHistoryWithHigherNumbersLoads(t *testing.T) {
	keep := func(st *AOFSettings) { st.KeepHistory = true }
	w := checkedWorld(t, disktest.New(), keep)
	for _, on := range []bool{true, true, false} {
		if !on {
			w.aof.Disable()
		}
		_, err := w.aof.Rewrite(false)
		require.NoError(t, err)
		w.rewritten()
	}
	for _, change := range []func(*AOFSettings){keep, checked} { // the second start deletes the history
		w = checkedWorld(t, w.disk.Kill(), change)
		w.commit("k", "v")
	}
	require.Equal(t, map[string]string{"k": "v"}, checkedWorld(t, w.disk.Kill()).state())

	const manifest = "file a.1.base.rdb seq 1 type h\nfile a.2.base.rdb seq 2 type b\n"
	for lines, good := range map[string]bool{
		"file a.2.incr.aof seq 2 type h\nfile a.1.incr.aof seq 1 type i\n": true, // as Redis and the releases write it
		"file a.1.incr.aof seq 1 type i\nfile a.2.incr.aof seq 2 type h\n": false,
	} {
		m, err := aof.ParseManifest([]byte(manifest + lines))
		require.NoError(t, err)
		require.Equal(t, good, m.CheckHistory() == nil, lines)
	}
}

// Only the last file may end in a torn write, so a checksum line that follows the last fsync needs another.
func TestLateChecksumIsSyncedBeforeTheNextFile(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	w.commit("first", "1")
	w.change(func(st *AOFSettings) {
		st.Fsync, st.Pace = FsyncEverySec, Pace{Micros: func() int64 { return 3600e6 }} // the rewrite does not end
	})
	w.disk.SetSpace(len(recordOf("SET", "k", "v")))
	w.disk.Fail("truncate", syscall.EIO) // the record stays, without its checksum line
	w.commit("k", "v")
	w.await(func() bool { return w.synced.Load() == w.journal.Total() })
	w.disk.SetSpace(-1)
	require.NoError(t, w.aof.Flush(true))
	_, err := w.aof.Rewrite(false)
	require.NoError(t, err)
	w.await(func() bool { _, cut := w.source.Busy(); return cut })
	w.commit("next", "1")
	require.NoError(t, w.aof.Flush(true))
	require.Equal(t, w.state(), checkedWorld(t, w.disk.PowerCut(func(n int) int { return n / 4 })).state())
}

// Release 0.2.0 wrote no anchors.
func TestPeekPositionOfALoadedFileWithoutAnchors(t *testing.T) {
	w := checkedWorld(t, disktest.New())
	require.NoError(t, w.aof.Close())
	record := recordOf("SET", "k", strings.Repeat("v", 17<<20))
	w.disk.Put(firstIncr, []byte("#REPL:first:5\r\n"+record))
	w = checkedWorld(t, w.disk, func(st *AOFSettings) { st.KeyAtStart = true })
	at, err := w.aof.PeekPosition()
	require.NoError(t, err)
	require.Equal(t, &rdb.Replication{ID: "first", Offset: int64(5 + len(record))}, at)
}

// stride is the step of the exhaustive tests. They try only a sample under the race detector, which slows them tenfold.
func stride() int {
	if arena.Checked {
		return 11
	}
	return 1
}
