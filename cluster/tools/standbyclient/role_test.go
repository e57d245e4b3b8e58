package standbyclient

import (
	"context"
	"io"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/archive"
)

// idleStorage has no further object.
type idleStorage struct {
	archive.Storage
	requests int
}

func (s *idleStorage) Open(context.Context, string) (io.ReadCloser, int64, error) {
	s.requests++
	return nil, 0, fs.ErrNotExist
}

func TestPollFollowsTheIntervalOfTheArchiver(t *testing.T) {
	for intervalMs, want := range map[int64]int{0: 40, 10_000: 5} {
		synctest.Test(t, func(t *testing.T) {
			storage := new(idleStorage)
			end := LogEnd{Log: archive.Log{Location: archive.Location{Storage: storage}}, Last: archive.Header{IntervalMs: intervalMs}, listed: time.Now()}
			for range 40 {
				require.NoError(t, end.Poll(t.Context(), 200*time.Millisecond))
				time.Sleep(200 * time.Millisecond)
			}
			require.Equal(t, want, storage.requests)
		})
	}
}
