package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var releaseBinary = sync.OnceValues(func() ([]byte, error) {
	gomod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, err
	}
	build := exec.Command(filepath.Join(filepath.Dir(string(gomod)), "scripts", "release-binary.sh"))
	build.Stderr = os.Stderr
	return build.Output()
})

// Release returns the path of release 0.1.0's binary, built from the git history and cached. It
// skips the test if the history is not available.
func Release(t testing.TB) string {
	t.Helper()
	out, err := releaseBinary()
	if err != nil {
		t.Fatalf("building release 0.1.0: %v", err)
	}
	if len(out) == 0 {
		t.Skip("the git history lacks release 0.1.0")
	}
	return strings.TrimSpace(string(out))
}
