// Package testclock gives a sextant process a wall clock of its own, which a test can step. The monotonic clocks and the machine's
// clock never change. It works on linux/amd64.
//
// Binary adds the files in testdata to cmd/sextant. They wrap the function through which the Go runtime reads the time.
package testclock

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const module = "github.com/sextantdb/sextant"

// Binary builds a sextant that obeys a Clock, and returns its path.
func Binary(t testing.TB) string {
	gomod, err := proc.Run("go", "env", "GOMOD")
	require.NoError(t, err, gomod)
	root, dir := filepath.Dir(strings.TrimSpace(gomod)), t.TempDir()
	added := map[string]string{}
	for _, name := range []string{"testclock.go", "testclock_amd64.s"} {
		added[filepath.Join(root, "cmd/sextant", name)] = filepath.Join(root, "integration/internal/testclock/testdata", name)
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{added})
	require.NoError(t, err)
	overlay, path := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sextant")
	require.NoError(t, os.WriteFile(overlay, text, 0o600))
	build := proc.Prepare(t, "go", "build", "-pgo=off", "-overlay", overlay, "-ldflags=-s -checklinkname=0", "-o", path, module+"/cmd/sextant")
	build.Start()
	require.Zero(t, build.Code(10*time.Minute), "%s", build.Out) // the build cache may be cold
	return path
}

// Clock is the wall clock of the processes that have its Env. It begins with the machine's time.
type Clock struct {
	t    testing.TB
	file *os.File
}

// New returns a Clock that lasts until the test ends.
func New(t testing.TB) *Clock {
	file, err := os.Create(filepath.Join(t.TempDir(), "offset"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	c := &Clock{t, file}
	c.Set(0)
	return c
}

// Env returns an entry for proc.Process.Env.
func (c *Clock) Env() string { return "SEXTANT_TEST_CLOCK=" + c.file.Name() }

// Set steps the clock to the machine's time plus whole seconds.
func (c *Clock) Set(offset time.Duration) {
	_, err := c.file.WriteAt(binary.LittleEndian.AppendUint64(nil, uint64(offset/time.Second)), 0)
	require.NoError(c.t, err)
}
