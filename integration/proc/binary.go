package proc

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// buildDir holds the binary that Binary builds. Main sets it before the tests start.
var buildDir string

// Main runs the tests of a package that calls Binary, and exits. Call it from TestMain.
func Main(m *testing.M) { runMain(m, func() {}) }

// MainWithSextant is Main, and stores the result of Binary in binary first.
//
// Deprecated: Use Main and Binary.
func MainWithSextant(m *testing.M, binary *string) { runMain(m, func() { *binary = Binary() }) }

func runMain(m *testing.M, setup func()) {
	var err error
	if buildDir, err = os.MkdirTemp("", "sextant-test-"); err != nil {
		panic(err)
	}
	setup()
	code := m.Run()
	_ = os.RemoveAll(buildDir)
	os.Exit(code)
}

// Binary returns the path of the sextant under test: SEXTANT_TEST_BINARY if that is set, or else a
// binary that the first call builds.
func Binary() string { return binary() }

var binary = sync.OnceValue(func() string {
	if path := os.Getenv("SEXTANT_TEST_BINARY"); path != "" {
		return path
	}
	if buildDir == "" {
		panic("proc.Binary needs proc.Main in TestMain")
	}
	path := filepath.Join(buildDir, "sextant")
	// Profile-guided optimization would compile every package a second time.
	build := exec.Command("go", "build", "-pgo=off", "-o", path, "github.com/sextantdb/sextant/cmd/sextant")
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("building the server: %v\n%s", err, out))
	}
	return path
})

// Run runs a program to its end and returns both of its outputs. It kills the program after Patience.
func Run(argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	return string(out), err
}
