package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeDisk is a stream that can block or run out of space.
type fakeDisk struct {
	mu      sync.Mutex
	data    []byte
	room    int           // bytes; negative for no limit
	blocked chan struct{} // if not nil, writes wait until it is closed
}

func (d *fakeDisk) set(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

func (d *fakeDisk) Write(p []byte) (int, error) {
	var blocked chan struct{}
	d.set(func() { blocked = d.blocked })
	if blocked != nil {
		<-blocked
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.room >= 0 && len(p) > d.room {
		n := wholeLines(p[:d.room])
		d.data = append(d.data, p[:n]...)
		d.room = 0
		return n, syscall.ENOSPC
	}
	d.data = append(d.data, p...)
	return len(p), nil
}

func open(t *testing.T, o Options) *Log {
	o.Node = func() string { return "node" }
	o.HideKeys = func() bool { return false }
	o.Failed = func(error) {}
	l, err := Open(o)
	require.NoError(t, err)
	return l
}

// parse also checks that the sequence numbers account for every written and dropped record.
func parse(t *testing.T, data []byte) (records []record) {
	var seq int64
	for line := range bytes.Lines(data) {
		var r record
		require.NoError(t, json.Unmarshal(line, &r), "%s", line)
		seq++
		if r.Event == "dropped" {
			seq += r.Count
		}
		require.Equal(t, seq, r.Seq)
		records = append(records, r)
	}
	return records
}

func count(records []record, event string) (lines, counted int64) {
	for _, r := range records {
		if r.Event == event {
			lines++
			counted += max(r.Count, 1)
		}
	}
	return lines, counted
}

func TestBlockedDestinationDelaysOnceAndKeepsTheChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{room: -1}
		l := open(t, Options{Stream: disk})
		gate := make(chan struct{})
		disk.set(func() { disk.blocked = gate })
		const commands, edits = 40_000, 30
		for range commands {
			l.queue.add(record{Event: eventCommand})
		}
		var waited time.Duration
		for range edits {
			start := time.Now()
			l.ConsoleEdit("ops", "10.0.0.1:1", 0, "publish")("ok")
			waited += time.Since(start)
			time.Sleep(time.Second)
		}
		assert.Equal(t, waitBudget, waited)
		assert.LessOrEqual(t, l.Stats().QueuedBytes, int64(maxQueuedBytes))
		assert.Len(t, l.Findings(), 1)
		close(gate)
		time.Sleep(warnFor)
		assert.Empty(t, l.Findings())
		assert.Zero(t, l.Close(), "the log itself reports the drops")

		records := parse(t, disk.data)
		written, _ := count(records, eventCommand)
		_, dropped := count(records, "dropped")
		changes, _ := count(records, "console")
		assert.Positive(t, dropped)
		assert.EqualValues(t, commands, written+dropped)
		assert.EqualValues(t, 2*edits, changes)
		assert.Equal(t, Stats{Written: written + changes + 2, Dropped: dropped, LastDrop: l.Stats().LastDrop}, l.Stats())
	})
}

func TestBlockedDestinationIsReportedBeforeADropAndDoesNotPreventTheStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{room: -1, blocked: make(chan struct{})}
		defer close(disk.blocked)
		l := open(t, Options{Stream: disk})
		time.Sleep(blockedAfter)
		assert.Len(t, l.Findings(), 1)
		l.Reloaded("aclfile")
		start := time.Now()
		assert.EqualValues(t, 3, l.Close(), "the start, the reload and the stop are lost")
		assert.Equal(t, closeTimeout, time.Since(start))
	})
}

func TestFullDiskIsAccountedForWithoutAnotherRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{room: 1000}
		l := open(t, Options{Stream: disk})
		defer l.Close()
		for range 3 {
			for range 100 {
				l.Reloaded("aclfile")
			}
			time.Sleep(2 * retryAfter)
		}
		disk.set(func() { disk.room = -1 })
		time.Sleep(2 * retryAfter)
		var records []record
		disk.set(func() { records = parse(t, disk.data) })
		written, _ := count(records, "admin")
		reports, dropped := count(records, "dropped")
		assert.Positive(t, written)
		assert.EqualValues(t, 1, reports)
		assert.Equal(t, 300-written, dropped)
		assert.Equal(t, dropped, l.Stats().Dropped)
	})
}

func TestEqualLoginsAreCountedInBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{room: -1}
		l := open(t, Options{Stream: disk})
		const hosts = 2 * maxKinds
		for i := range hosts {
			l.ConsoleLogin("", fmt.Sprintf("10.1.%d.%d:1", i/256, i%256), "credentials")
		}
		for port := range 300 {
			l.ConsoleLogin("app", "[fd00::1]:"+strconv.Itoa(port), "")
			time.Sleep(repeatInterval / 100)
		}
		time.Sleep(2 * repeatInterval)
		l.ConsoleLogin("app", "[fd00::1]:7", "")
		l.Close()
		assert.Empty(t, l.repeats.denials)

		var failed, succeeded []record
		for _, r := range parse(t, disk.data) {
			if r.User == "app" {
				succeeded = append(succeeded, r)
			} else {
				failed = append(failed, r)
			}
		}
		lines, counted := count(failed, "login")
		assert.EqualValues(t, maxKinds+1, lines)
		assert.EqualValues(t, hosts, counted)
		lines, counted = count(succeeded, "login")
		assert.LessOrEqual(t, lines, int64(6))
		assert.EqualValues(t, 301, counted)
		assert.Equal(t, "[fd00::1]:0", succeeded[0].Addr)
		assert.Equal(t, "fd00::1", succeeded[1].Addr)
		assert.Equal(t, "[fd00::1]:7", succeeded[len(succeeded)-1].Addr, "after a quiet minute, a login is written at once")
	})
}

func mode(t *testing.T, path string) os.FileMode {
	info, err := os.Stat(path)
	require.NoError(t, err)
	return info.Mode()
}

func TestRotationLosesNoRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Chmod(path, 0o640))
	l := open(t, Options{Path: path})
	var files []string
	const rotations, each = 20, 200
	for i := range rotations {
		for range each {
			l.Reloaded("aclfile")
		}
		files = append(files, path+strconv.Itoa(i))
		require.Eventually(t, func() bool { return os.Rename(path, files[i]) == nil }, time.Minute, time.Millisecond)
		require.Eventually(t, func() bool { return l.Stats().QueuedBytes == 0 }, time.Minute, time.Millisecond)
	}
	l.Close()
	<-l.queue.done
	var all []byte
	for _, name := range append(files, path) {
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		all = append(all, data...)
	}
	assert.Len(t, parse(t, all), rotations*each+2)
	assert.EqualValues(t, 0o640, mode(t, files[0]))
	assert.EqualValues(t, 0o640, mode(t, path))
}

func TestFileKeepsARenamedFileButNotADeletedOne(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	f, err := openFile(path)
	require.NoError(t, err)
	defer f.close()
	require.NoError(t, os.Rename(path, path+".1"))
	require.NoError(t, os.Mkdir(path, 0o700)) // so that it cannot be opened
	_, err = f.write([]byte("kept\n"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(path+".1"))
	_, err = f.write([]byte("lost\n"))
	require.Error(t, err)

	_, err = Open(Options{Path: path})
	require.ErrorContains(t, err, "Can't open the audit log: open "+path)
}

type shortWriter struct {
	bytes.Buffer
	room int
}

func (w *shortWriter) Write(p []byte) (int, error) {
	n, _ := w.Buffer.Write(p[:min(len(p), w.room)])
	w.room -= n
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func TestRecordAfterAnIncompleteLineStartsItsOwn(t *testing.T) {
	to := &shortWriter{room: 6}
	s := &stream{to: struct{ io.Writer }{to}}
	n, err := s.write([]byte("one\ntwo\n"))
	require.Error(t, err)
	assert.Equal(t, 4, n)
	to.room = 100
	for range 2 {
		_, err = s.write([]byte("next\n"))
		require.NoError(t, err)
	}
	assert.Equal(t, "one\ntw\nnext\nnext\n", to.String())
}

func FuzzText(f *testing.F) {
	for _, seed := range []string{"user", "a\"b\\\"", "\x1b[2J\n\xff\u202e", strings.Repeat("é", 200), strings.Repeat("\x80", 300)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		shown := text(name)
		require.True(t, utf8.ValidString(shown))
		require.False(t, strings.ContainsFunc(shown, func(r rune) bool { return !unicode.IsPrint(r) }))
		cut := len(name) > maxNameBytes
		if cut {
			require.True(t, strings.HasSuffix(shown, "..."))
			shown = strings.TrimSuffix(shown, "...")
		}
		kept, err := strconv.Unquote(`"` + strings.ReplaceAll(shown, `"`, `\"`) + `"`)
		require.NoError(t, err)
		require.True(t, kept == name || cut && len(kept) <= maxNameBytes && strings.HasPrefix(name, kept))
	})
}
