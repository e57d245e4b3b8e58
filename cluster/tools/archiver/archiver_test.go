package archiver

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

func largeRecord(tick feed.Tick) archive.Record {
	return archive.Record{Tick: archive.Tick(tick), Argv: []string{"SET", "k", strings.Repeat("x", objectBytes)}}
}

func always(feed.Position) bool { return true }

func TestABatchHasOnlyCompleteTicks(t *testing.T) {
	q := newTickQueue(archive.Log{}, feed.Position{})
	defer q.close()
	require.NoError(t, q.add(archive.Record{Tick: 1, Argv: []string{"DEL", "k"}}))
	require.NoError(t, q.endTick(t.Context(), feed.Position{Tick: 1}))
	require.NoError(t, q.add(largeRecord(2)))
	b, _ := q.take(func(feed.Position) bool { return false })
	assert.Zero(t, b, "the nodes must retain the writes that are held back")
	b, _ = q.take(always)
	assert.EqualValues(t, 1, b.end.Tick)
	assert.EqualValues(t, 8, b.body.Len())
	require.NoError(t, q.endTick(t.Context(), feed.Position{Tick: 2}))
	b, _ = q.take(always)
	assert.EqualValues(t, 2, b.end.Tick)
	assert.Greater(t, b.body.Len(), int64(objectBytes))
}

func TestTheQueueSpillsOrWaits(t *testing.T) {
	for dir, want := range map[string]int{t.TempDir(): 3, filepath.Join(t.TempDir(), "missing"): 2} {
		t.Setenv("TMPDIR", dir)
		synctest.Test(t, func(t *testing.T) {
			q := newTickQueue(archive.Log{}, feed.Position{})
			go func() {
				for tick := feed.Tick(1); tick <= 3; tick++ {
					assert.NoError(t, q.add(largeRecord(tick)))
					assert.NoError(t, q.endTick(t.Context(), feed.Position{Tick: tick}))
				}
			}()
			synctest.Wait()
			assert.Len(t, q.full, want)
			for tick := feed.Tick(1); tick <= 3; tick++ {
				b, _ := q.take(always)
				assert.Equal(t, tick, b.end.Tick)
				b.body.Close()
				synctest.Wait()
			}
		})
	}
}

func TestArchiveWarnsWithoutATempDir(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	dir := t.TempDir()
	for temp, warns := range map[string]bool{dir: false, filepath.Join(dir, "missing"): true} {
		t.Setenv("TMPDIR", temp)
		var events string
		require.Error(t, Archive(ctx, session.Options{}, "127.0.0.1:0", dir, ArchiveOptions{Event: func(text string) { events += text }}))
		assert.Equal(t, warns, strings.Contains(events, "set TMPDIR"), events)
	}
}

func TestWhenABaseIsDue(t *testing.T) {
	small, large := &archive.Base{Bytes: 1}, &archive.Base{Bytes: 3 * minLogPerBase}
	assert.True(t, baseDue(nil, &archive.Header{}, time.Minute))
	assert.True(t, baseDue(small, &archive.Header{Tick: 600}, time.Minute))
	assert.False(t, baseDue(small, &archive.Header{Tick: 599, Total: minLogPerBase}, time.Minute))
	assert.True(t, baseDue(small, &archive.Header{Total: 2 * minLogPerBase}, time.Minute))
	assert.False(t, baseDue(large, &archive.Header{Total: 2 * minLogPerBase}, time.Minute))
}

func TestOneFastClockDoesNotShortenRetention(t *testing.T) {
	const right, fast archive.Tick = 1000, 9000
	assert.EqualValues(t, 400, retentionHorizon(fast, right.End(), time.Minute))
	assert.EqualValues(t, 400, retentionHorizon(right, fast.End(), time.Minute))
}
