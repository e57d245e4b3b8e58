package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var startsGoroutine = regexp.MustCompile(`(?m)^\s*go [a-z]|\.(Go|AfterFunc)\(`)

// withoutRaceDetector matches the packages that CI keeps from the race detector. The keyspace and its indexes are too slow under it, and
// get it in scripts/soak.sh. The simulator is single-threaded, and its sweep only starts processes.
var withoutRaceDetector = regexp.MustCompile(`^(store|store/value(/.*)?|cluster/search/ft|cluster/sim)$`)

func TestRaceListHasThePackagesThatStartGoroutines(t *testing.T) {
	root := os.DirFS("../..")
	var want []string
	require.NoError(t, fs.WalkDir(root, ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if file == "integration" || file == ".git" && d.IsDir() || d.Name() == "testdata" {
			return fs.SkipDir
		}
		dir := path.Dir(file)
		if path.Ext(file) != ".go" || withoutRaceDetector.MatchString(dir) || slices.Contains(want, dir) {
			return nil
		}
		text, err := fs.ReadFile(root, file)
		if startsGoroutine.Match(text) {
			want = append(want, dir)
		}
		return err
	}))
	list, err := fs.ReadFile(root, "scripts/race.txt")
	require.NoError(t, err)
	listed := strings.Fields(regexp.MustCompile(`#.*`).ReplaceAllString(string(list), ""))
	for _, dir := range want {
		assert.True(t, slices.Contains(listed, dir), "%s starts goroutines; add it to scripts/race.txt", dir)
	}
	for _, dir := range listed {
		assert.DirExists(t, "../../"+dir, "remove it from scripts/race.txt")
	}
}
