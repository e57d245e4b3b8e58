package diskhealth

import (
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

// bench is a Monitor whose probes only count, and wait while the disk hangs.
type bench struct {
	*Monitor
	calls  disk.Watch
	events []string      // owned by the test
	hung   chan struct{} // set before the first tick; closed when the disk works

	mu     sync.Mutex
	probes map[string]int // guarded by mu
}

func newBench(s Settings) *bench {
	b := &bench{probes: map[string]int{}, hung: make(chan struct{})}
	close(b.hung)
	b.Monitor = New(Options{
		Calls: &b.calls, Settings: func() Settings { return s },
		Stalled:   func(path string, _ time.Duration) { b.events = append(b.events, "stalled "+path) },
		Recovered: func() { b.events = append(b.events, "recovered") },
	})
	b.probe = func(_ *prober, dir string) error {
		b.mu.Lock()
		b.probes[dir]++
		b.mu.Unlock()
		<-b.hung
		return syscall.ENOSPC
	}
	return b
}

func (b *bench) run(d time.Duration) {
	for range d / (100 * time.Millisecond) {
		time.Sleep(100 * time.Millisecond)
		b.Tick()
		synctest.Wait()
	}
}

func TestOnlyIdleDisksThatTheNodeNeedsAreProbed(t *testing.T) {
	for name, tc := range map[string]struct {
		data, state string
		syncs       bool
		want        map[string]int
	}{
		"standalone cache":  {"", "", false, map[string]int{}},
		"cache":             {"", "/d", false, map[string]int{"/d": 6}},
		"idle with files":   {"/d", "/d", false, map[string]int{"/d": 6}},
		"busy":              {"/d", "/d", true, map[string]int{}},
		"busy on two disks": {"/d", "/s", true, map[string]int{"/s": 6}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(Settings{NodeTimeout: 15 * time.Second, DataDir: tc.data, StateDir: tc.state})
			file, err := b.calls.FS(disktest.New()).Create("/d/file")
			require.NoError(t, err)
			for range 30 {
				if tc.syncs {
					require.NoError(t, file.Sync())
				}
				b.run(time.Second)
			}
			assert.Equal(t, tc.want, b.probes, name)
			assert.Empty(t, b.Findings(), "a probe that fails is no stall")
		})
	}
}

func TestHungProbeIsReportedAfterANodeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(Settings{NodeTimeout: 4 * time.Second, StateDir: "/d"})
		b.hung = make(chan struct{})
		b.run(6 * time.Second)
		assert.Empty(t, b.Findings())
		b.run(time.Second)
		require.Len(t, b.Findings(), 1)
		assert.Contains(t, b.Findings()[0].Summary, "/d has not returned for 5s")
		b.run(time.Minute)
		assert.Equal(t, 1, b.probes["/d"], "probes do not pile up")
		b.Close() // it does not wait
		close(b.hung)
		b.run(time.Minute)
		assert.Empty(t, b.Findings())
		assert.Equal(t, []string{"stalled /d", "recovered"}, b.events)
		assert.Equal(t, 1, b.probes["/d"])
	})
}

func TestProbeLeavesNoFile(t *testing.T) {
	var p prober
	defer p.close()
	for _, dir := range []string{t.TempDir(), t.TempDir()} {
		require.NoError(t, p.probe(dir))
		require.NoError(t, p.probe(dir))
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		assert.Empty(t, entries)
	}
}
