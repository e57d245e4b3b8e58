package journal

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestAppendDoesNotTakeTheMutex(t *testing.T) {
	s := New("a", MinBacklogBytes, 0, true)
	s.Tap()
	e := effects(0, []string{"SET", "k", "v"})
	end := s.Append(e) + int64(len(e.Buf))
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Equal(t, []int64{end, end, end, end}, []int64{s.Append(e), s.Need(), s.Total(), s.NeededOffset()})
}

// Writers number their units under per-key locks, as commands do under stripes, while a reader keeps closing the window.
func TestConcurrentAppendsKeepOrderDatabaseAndOffsets(t *testing.T) {
	const writers, units = 4, 5000
	s := New("a", MinBacklogBytes, 0, true)
	s.EnableBacklog("")
	tap := s.Tap()
	var keys [8]struct {
		sync.Mutex
		ends []int64
	}
	var running sync.WaitGroup
	for seed := range uint64(writers) {
		running.Go(func() {
			random := rand.New(rand.NewPCG(seed, 1))
			for range units {
				k, db := random.IntN(len(keys)), random.IntN(50)/49
				key := &keys[k]
				key.Lock()
				set := []string{"SET", strconv.Itoa(k), strconv.Itoa(len(key.ends)), strconv.Itoa(db), strings.Repeat("x", random.IntN(200))}
				end := s.Append(effects(db, [][]string{{"FIRST"}, set}[random.IntN(2):]...))
				key.ends = append(key.ends, end)
				key.Unlock()
				assert.GreaterOrEqual(t, s.Need(), end)
				assert.GreaterOrEqual(t, s.NeededOffset(), end)
			}
		})
	}
	done := make(chan struct{}, 1)
	go func() { running.Wait(); done <- struct{}{} }()
	var log []byte
	for len(done) == 0 {
		log = append(log, all(t, tap)...)
	}
	<-done
	log = append(log, all(t, tap)...)

	at, db, inMulti, total := 0, "", false, 0
	next := func() [][]byte {
		argv, n := resp.Whole(log[at:], nil, resp.Limits{})
		require.Positive(t, n, "torn record at %d", at)
		at += n
		return argv
	}
	var seen [len(keys)]int
	for at < len(log) {
		switch argv := next(); string(argv[0]) {
		case "SELECT":
			db = string(argv[1])
		case "MULTI":
			inMulti = true
		case "FIRST":
			require.True(t, inMulti)
		default:
			if inMulti {
				require.Equal(t, "EXEC", string(next()[0]))
			}
			k := argv[1][0] - '0'
			require.Equal(t, strconv.Itoa(seen[k]), string(argv[2]))
			require.Equal(t, db, string(argv[3]))
			require.EqualValues(t, at, keys[k].ends[seen[k]])
			seen[k], total, inMulti = seen[k]+1, total+1, false
		}
	}
	require.Equal(t, writers*units, total)
}
