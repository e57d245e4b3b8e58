package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testLog has one write in each tick, and ten ticks in each object.
type testLog struct {
	Log
	t    testing.TB
	head Header
}

// newTestLog plays a script after a Start at tick 100. w is an object, b a base in the middle of the next object, g a gap, and p
// a promotion.
func newTestLog(t testing.TB, script string) *testLog {
	l := &testLog{Log: Log{Location{Path: t.TempDir()}}, t: t}
	id, err := l.Claim(t.Context())
	require.NoError(t, err)
	l.head = Header{Archive: id, Cluster: "a"}
	l.play("g" + script)
	return l
}

func (l *testLog) play(script string) {
	t := l.t
	for _, step := range script {
		switch step {
		case 'g':
			l.add(Start, 100, nil)
		case 'c': // a gap, because the clock was set back
			l.add(Start, -33, nil)
		case 'w':
			body := l.NewBody()
			for tick := l.head.Tick + 1; tick <= l.head.Tick+10; tick++ {
				require.NoError(t, body.Add(&Record{Tick: tick, Argv: []string{"INCR", "n"}}))
			}
			l.add(Writes, 10, body)
		case 'p':
			var err error
			l.head, err = l.Seal(t.Context(), l.head.Generation, "b", true, l.head.Seq)
			require.NoError(t, err)
			l.add(Resume, 0, nil)
		case 'b':
			w, err := Create(t.Context(), l.NewBase((l.head.Tick + 5).End()))
			require.NoError(t, err)
			w.Log = l.head.Anchor(l.head.Tick + 5)
			_, err = w.Commit(t.Context())
			require.NoError(t, err)
		}
	}
}

func (l *testLog) prune(horizon Tick) {
	bases, err := l.Bases(l.t.Context())
	require.NoError(l.t, err)
	require.NoError(l.t, l.Prune(l.t.Context(), bases, horizon, l.head.Seq))
}

func (l *testLog) add(kind Kind, ticks Tick, body *Body) {
	defer body.Close()
	next := l.head.Next(kind)
	next.Tick += ticks
	next, err := l.Append(l.t.Context(), &l.head, next, body)
	require.NoError(l.t, err)
	l.head = next
}

func (l *testLog) bytes(seq int64) []byte {
	data, err := os.ReadFile(l.join(objectName(seq)))
	require.NoError(l.t, err)
	return data
}

func (l *testLog) overwrite(seq int64, data []byte) {
	require.NoError(l.t, l.storage().Put(l.t.Context(), l.join(objectName(seq)), bytes.NewReader(data)))
}

func anyBase(*Base) error { return nil }

// windows returns the restorable ticks by Verify, and requires that Locate restores exactly those.
func (l *testLog) windows() (windows string, _ *Timeline) {
	timeline, err := l.Verify(l.t.Context(), anyBase, func(_, _ int64) {})
	require.NoError(l.t, err)
	listed := map[Tick]bool{}
	for _, w := range timeline.Restorable {
		windows += fmt.Sprintf(" %d-%d", TickBefore(w.From), TickBefore(w.To))
		for tick := TickBefore(w.From); tick <= TickBefore(w.To); tick++ {
			listed[tick] = true
		}
	}
	for tick := Tick(99); tick <= l.head.Tick+1; tick++ {
		p, err := l.Locate(l.t.Context(), tick, anyBase, func(_, _ Tick) {})
		require.Equal(l.t, listed[tick], err == nil, "tick %d: %v", tick, err)
		if err == nil {
			at := p.Base.Tick
			require.NoError(l.t, p.Each(l.t.Context(), func(r *Record) error {
				at++
				require.Equal(l.t, at, r.Tick)
				return nil
			}))
			require.Equal(l.t, tick, at)
		}
	}
	return strings.TrimSpace(windows), timeline
}

func TestRestorableTimes(t *testing.T) {
	for script, want := range map[string]string{
		"ww": "", "wb": "", "bwwbw": "105-130", "bwgw": "105-110", "bwbgwbw": "105-110 225-230", "bwbpww": "105-130", "wbpw": "",
	} {
		l := newTestLog(t, script)
		windows, timeline := l.windows()
		assert.Equal(t, want, windows, script)
		assert.Empty(t, timeline.Problems, script)
		assert.Len(t, timeline.Gaps, strings.Count(script, "g"), script)
		bases, err := l.Bases(t.Context())
		require.NoError(t, err)
		current, err := l.Current(t.Context(), bases, &l.head)
		require.NoError(t, err)
		assert.Equal(t, script == "wb" || strings.HasSuffix(want, fmt.Sprint(int64(l.head.Tick))), current != nil, script)
	}
}

func TestDefectsOfAnObject(t *testing.T) {
	const script = "bwwwbw"
	flip := func(data []byte, at int) []byte {
		data[(at+len(data))%len(data)] ^= 1
		return data
	}
	for want, replace := range map[string]func(l *testLog) []byte{
		"missing":                      func(*testLog) []byte { return nil },
		"damaged: EOF":                 func(*testLog) []byte { return []byte{} },
		"damaged: its header":          func(l *testLog) []byte { return flip(l.bytes(3), 60) },
		"damaged: its body":            func(l *testLog) []byte { return flip(l.bytes(3), -1) },
		"damaged: its body does":       func(l *testLog) []byte { return append(l.bytes(3), 0) },
		"foreign: it has the number 2": func(l *testLog) []byte { return l.bytes(2) },
		"foreign: it belongs":          func(*testLog) []byte { return newTestLog(t, script).bytes(3) },
	} {
		l := newTestLog(t, script)
		if data := replace(l); data != nil {
			l.overwrite(3, data)
		} else {
			require.NoError(t, os.Remove(l.join(objectName(3))))
		}
		windows, timeline := l.windows()
		assert.Equal(t, "105-110 135-140", windows, want)
		require.Len(t, timeline.Problems, 1, want)
		assert.Contains(t, timeline.Problems[0], objectName(3)+" is "+want)
	}
}

func TestStrayFilesAreReported(t *testing.T) {
	l, other := newTestLog(t, "bww"), newTestLog(t, "wbw")
	l.overwrite(1<<39, other.bytes(2))
	require.NoError(t, os.CopyFS(l.join(baseDir), os.DirFS(other.join(baseDir))))
	windows, timeline := l.windows()
	assert.Equal(t, "105-120", windows)
	assert.Regexp(t, "belongs to another log.*are missing.*it has the number 2", fmt.Sprint(timeline.Problems))
}

func TestPruneKeepsTheHorizonRestorable(t *testing.T) {
	for horizon, want := range map[Tick]string{104: "105-130 235-240", 114: "105-130 235-240", 115: "115-130 235-240", 200: "115-130 235-240", 999: "235-240"} {
		l := newTestLog(t, "bwbwwbgbw")
		l.prune(horizon)
		windows, timeline := l.windows()
		assert.Equal(t, want, windows)
		assert.Empty(t, timeline.Problems)
		left, err := l.objectsIn(t.Context(), 0)
		require.NoError(t, err)
		assert.Len(t, left, int(timeline.Objects))
	}
}

func TestOneWriterWinsAndASealFences(t *testing.T) {
	l := newTestLog(t, "w")
	var writers sync.WaitGroup
	var winners atomic.Int32
	for ticks := range Tick(4) {
		writers.Go(func() {
			next := l.head.Next(Writes)
			next.Tick += ticks
			_, first := l.Append(t.Context(), &l.head, next, nil)
			_, repeated := l.Append(t.Context(), &l.head, next, nil)
			assert.Equal(t, first, repeated)
			if first != ErrTaken {
				winners.Add(1)
			}
		})
	}
	writers.Wait()
	require.EqualValues(t, 1, winners.Load())
	head, err := l.Head(t.Context())
	require.NoError(t, err)
	_, err = l.Seal(t.Context(), 1, "b", true, head.Start-1)
	require.Equal(t, ErrNewGap, err)
	seal, err := l.Seal(t.Context(), 1, "b", true, head.Seq)
	require.NoError(t, err)
	again, err := l.Seal(t.Context(), 1, "b", true, head.Seq)
	require.NoError(t, err)
	assert.Equal(t, seal, again)
	_, err = l.Seal(t.Context(), 1, "c", true, head.Seq)
	assert.ErrorContains(t, err, "generation 2 of cluster b")
	_, err = l.Append(t.Context(), &head, head.Next(Writes), nil)
	assert.Equal(t, ErrTaken, err)
	next := seal.Next(Start)
	next.Cluster = "a"
	_, err = l.Append(t.Context(), &seal, next, nil)
	assert.ErrorContains(t, err, "belongs to cluster b")
}

// brokenStorage ignores the condition of Create, and cannot read the third object.
type brokenStorage struct{ localStorage }

func (s brokenStorage) Create(ctx context.Context, path string, _ int64, contents func() io.Reader) error {
	return s.Put(ctx, path, contents())
}

func (s brokenStorage) Open(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	if strings.HasSuffix(path, objectName(3)) {
		return nil, 0, &fs.PathError{Op: "read", Path: path, Err: os.ErrDeadlineExceeded}
	}
	return s.localStorage.Open(ctx, path)
}

func TestABrokenStorageIsNotADamagedLog(t *testing.T) {
	l := newTestLog(t, "bww")
	l.Storage = brokenStorage{}
	_, err := l.Claim(t.Context())
	assert.Equal(t, ErrOverwrites, err)
	_, err = l.Verify(t.Context(), anyBase, func(_, _ int64) {})
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestARefusedClaimChangesNothing(t *testing.T) {
	var l Log
	l.Path, l.Storage = t.TempDir(), brokenStorage{}
	objects := func() []string {
		names, err := localStorage{}.List(t.Context(), l.Sub(logDir).Path)
		require.NoError(t, err)
		return names
	}
	_, err := l.Claim(t.Context())
	require.Equal(t, ErrOverwrites, err)
	require.Empty(t, objects())

	other := l
	other.Storage = nil
	id, err := other.Claim(t.Context())
	require.NoError(t, err)
	_, err = l.Claim(t.Context())
	require.Equal(t, ErrOverwrites, err)
	require.Equal(t, []string{idName}, objects())
	again, err := other.Claim(t.Context())
	require.NoError(t, err)
	require.Equal(t, id, again)
}

// hookedStorage is a brokenStorage that calls created after each Create, and whose Delete fails with deleteErr or as a bucket's does
// after ctx has ended.
type hookedStorage struct {
	brokenStorage
	created   func()
	deleteErr error
}

func (s hookedStorage) Create(ctx context.Context, path string, size int64, contents func() io.Reader) error {
	err := s.brokenStorage.Create(ctx, path, size, contents)
	s.created()
	return cmp.Or(err, ctx.Err())
}

func (s hookedStorage) Delete(ctx context.Context, path string) error {
	if err := cmp.Or(s.deleteErr, ctx.Err()); err != nil {
		return err
	}
	return s.brokenStorage.Delete(ctx, path)
}

func TestAnInterruptedClaimDeletesItsProbe(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var l Log
	l.Path, l.Storage = t.TempDir(), hookedStorage{created: cancel}
	_, err := l.Claim(ctx)
	require.ErrorIs(t, err, context.Canceled)
	names, err := l.Sub(logDir).list(t.Context())
	require.NoError(t, err)
	require.Empty(t, names)
}

func TestARefusedClaimNamesTheProbeThatItCannotDelete(t *testing.T) {
	var l Log
	l.Path, l.Storage = t.TempDir(), hookedStorage{created: func() {}, deleteErr: fs.ErrPermission}
	_, err := l.Claim(t.Context())
	require.ErrorIs(t, err, ErrOverwrites)
	require.ErrorContains(t, err, l.Sub(logDir).join(probePrefix))
}

func sampleRecords(value string) []Record {
	return []Record{
		{Tick: 101, DB: 3, Argv: []string{"SET", "", value}},
		{Tick: 101, State: &State{Libraries: [][]byte{{0xff}}}},
		{Tick: 101, KeyGroups: &KeyGroups{}},
		{Tick: 102, Flush: &Flush{DB: AllDatabases, Slots: Ranges{{0, 9}}}},
		{Tick: 104, Flush: &Flush{DB: AllDatabases, Slots: Ranges{{10, 19}}}},
	}
}

func TestAnObjectLargerThanTheMemoryBudgets(t *testing.T) {
	l, want := newTestLog(t, ""), sampleRecords(strings.Repeat("x", prefetchBytes))
	start, body := l.head, l.NewBody()
	for i := range want {
		require.NoError(t, body.Add(&want[i]))
	}
	require.Nil(t, body.stored.memory)
	l.add(Writes, 4, body)
	var got []Record
	var timeline Timeline
	for o, err := range l.After(t.Context(), start, l.head.Seq) {
		require.NoError(t, err)
		require.Nil(t, o.body.memory)
		require.NoError(t, o.Each(func(r *Record) error { got = append(got, *r); return timeline.noteFlush(r) }))
	}
	assert.True(t, assert.ObjectsAreEqual(want, got))
	assert.Equal(t, []FlushTime{{time.UnixMilli(10200).UTC(), AllDatabases, 20, Ranges{{0, 19}}}}, timeline.Flushes)
}

func FuzzLogHeader(f *testing.F) {
	f.Add(newTestLog(f, "").bytes(1), []byte(`{"kind":"writes","seq":2,"bytes":3}`))
	f.Fuzz(func(t *testing.T, object, text []byte) {
		for _, data := range [][]byte{object, frameHeader(text)} {
			if h, err := readHeader(bytes.NewReader(data)); err == nil {
				require.GreaterOrEqual(t, h.Bytes, int64(0))
				require.NoError(t, new(h.Next(Start)).follows(&h))
				require.Error(t, h.follows(&h))
			}
		}
	})
}

func FuzzLogRecords(f *testing.F) {
	encode := func(records []Record) []byte {
		var data bytes.Buffer
		w := recordWriter{out: bufio.NewWriter(&data)}
		for i := range records {
			_ = w.write(&records[i])
		}
		_ = w.out.Flush()
		return data.Bytes()
	}
	decode := func(data []byte) (records []Record, err error) {
		o := Object{Header: Header{Tick: Latest, Bytes: int64(len(data))}, body: spool{memory: data}}
		err = o.Each(func(r *Record) error { records = append(records, *r); return new(Timeline).noteFlush(r) })
		return records, err
	}
	f.Add(encode(sampleRecords("v")))
	f.Fuzz(func(t *testing.T, data []byte) {
		records, _ := decode(data)
		again, err := decode(encode(records))
		require.NoError(t, err)
		require.Equal(t, encode(records), encode(again))
	})
}
