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

func scriptPath(t testing.TB, name string) string {
	t.Helper()
	root, err := moduleRoot()
	require.NoError(t, err)
	return filepath.Join(root, "scripts", name)
}

// Versions returns the releases in scripts/releases.txt, oldest first.
func Versions(t testing.TB) (versions []string) {
	t.Helper()
	list, err := os.ReadFile(scriptPath(t, "releases.txt"))
	require.NoError(t, err)
	for line := range strings.Lines(string(list)) {
		version, _, _ := strings.Cut(line, " ")
		versions = append(versions, version)
	}
	require.NotEmpty(t, versions)
	return versions
}

// PreviousVersion returns the last of Versions.
func PreviousVersion(t testing.TB) string {
	t.Helper()
	versions := Versions(t)
	return versions[len(versions)-1]
}

// building keeps parallel tests from compiling the release at once.
var building sync.Mutex

// PreviousRelease returns the path of the server of PreviousVersion, built from the git history and cached. It skips the test with
// -short, or if the history is not available.
func PreviousRelease(t testing.TB) string {
	t.Helper()
	SkipIfShort(t, "builds the previous release")
	building.Lock()
	defer building.Unlock()
	build := exec.Command(scriptPath(t, "release-binary.sh"))
	build.Stderr = os.Stderr
	out, err := build.Output()
	require.NoError(t, err, "building the previous release")
	if len(out) == 0 {
		t.Skip("the git history lacks the previous release")
	}
	path := strings.TrimSpace(string(out))
	if experiment := os.Getenv("GOEXPERIMENT"); experiment != "" {
		info, err := buildinfo.ReadFile(path)
		require.NoError(t, err)
		require.NotContains(t, info.GoVersion, experiment, "%s was built with the test's GOEXPERIMENT; delete it", path)
	}
	return path
}
