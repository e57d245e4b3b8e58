// Package quiet keeps tests that depend on timely failure detection off a crowded machine.
//
// While scripts/test.sh runs many packages at once, SEXTANT_TEST_POSTPONED names a file. A test that needs a quiet machine then adds
// itself to that file and skips, and the script runs it afterwards. Without the variable, this package has no effect.
package quiet

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

const listVariable = "SEXTANT_TEST_POSTPONED"

// safeNodeTimeout is the shortest node timeout with which healthy nodes on a crowded machine do not suspect each other.
const safeNodeTimeout = 5 * time.Second

// packageDir is the working directory before any test can change it.
var packageDir, _ = os.Getwd()

// Require skips the test on a crowded machine. If t is a subtest, its whole top-level test runs again later.
func Require(t testing.TB) {
	t.Helper()
	top, _, _ := strings.Cut(t.Name(), "/")
	if postpone(top) {
		t.Skip("postponed until the machine is quiet")
	}
}

// RequireFor calls Require if a command line sets a short node timeout.
func RequireFor(t testing.TB, words []string) {
	if setsShortTimeout(words) {
		t.Helper()
		Require(t)
	}
}

// RequireForPackage is Require for all tests of a package. Call it first in TestMain. On a crowded machine it exits.
func RequireForPackage() {
	if postpone(".*") {
		os.Exit(0)
	}
}

func setsShortTimeout(words []string) bool {
	for i := 1; i < len(words); i++ {
		if words[i-1] != "--cluster-node-timeout" {
			continue
		}
		if ms, err := strconv.ParseInt(words[i], 10, 64); err == nil && ms < safeNodeTimeout.Milliseconds() {
			return true
		}
	}
	return false
}

// postpone appends the line "PATTERN DIRECTORY" to the script's list, and returns false if there is no list.
func postpone(pattern string) bool {
	path := os.Getenv(listVariable)
	if path == "" {
		return false
	}
	list, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		defer list.Close()
		_, err = fmt.Fprintln(list, pattern, packageDir)
	}
	if err != nil {
		panic(fmt.Sprint("postponing a test: ", err))
	}
	return true
}
