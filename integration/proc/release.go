package proc

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func scriptsDir() (string, error) {
	root, err := moduleRoot()
	return filepath.Join(root, "scripts"), err
}

// building keeps parallel tests from compiling the same release at once.
var building sync.Mutex

// EachRelease runs a parallel subtest for release first and for every later one in scripts/releases.txt.
func EachRelease(t *testing.T, first string, test func(t *testing.T, version string)) {
	t.Helper()
	dir, err := scriptsDir()
	require.NoError(t, err)
	list, err := os.ReadFile(filepath.Join(dir, "releases.txt"))
	require.NoError(t, err)
	found := false
	for line := range strings.Lines(string(list)) {
		version, _, _ := strings.Cut(line, " ")
		found = found || version == first
		if found {
			t.Run(version, func(t *testing.T) {
				t.Parallel()
				test(t, version)
			})
		}
	}
	require.True(t, found, "unknown release %s", first)
}

// Release is ReleaseOf for release 0.1.0.
func Release(t testing.TB) string {
	t.Helper()
	return ReleaseOf(t, "0.1.0")
}

// ReleaseOf returns the path of a release's binary, built from the git history and cached. It skips
// the test with -short, or if the history is not available.
func ReleaseOf(t testing.TB, version string) string {
	t.Helper()
	return buildRelease(t, version)
}

// BuildWithRelease is ReleaseOf for a one-file program that imports the release's packages.
func BuildWithRelease(t testing.TB, version, file string) string {
	t.Helper()
	path, err := filepath.Abs(file)
	require.NoError(t, err)
	return buildRelease(t, version, path)
}

func buildRelease(t testing.TB, args ...string) string {
	t.Helper()
	SkipIfShort(t, "builds a release")
	dir, err := scriptsDir()
	require.NoError(t, err)
	building.Lock()
	defer building.Unlock()
	build := exec.Command(filepath.Join(dir, "release-binary.sh"), args...)
	build.Stderr = os.Stderr
	out, err := build.Output()
	require.NoError(t, err, "building release %s", args[0])
	if len(out) == 0 {
		t.Skipf("the git history lacks release %s", args[0])
	}
	path := strings.TrimSpace(string(out))
	if experiment := os.Getenv("GOEXPERIMENT"); experiment != "" {
		info, err := buildinfo.ReadFile(path)
		require.NoError(t, err)
		require.NotContains(t, info.GoVersion, experiment, "%s was built with the test's GOEXPERIMENT; delete it", path)
	}
	return path
}
