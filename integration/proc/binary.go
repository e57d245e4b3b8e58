package proc

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// buildDir holds the binary that Binary builds. Main sets it before the tests start.
var buildDir string

// loopsVariable sets the event loops of the nodes that have no event-loops directive.
const loopsVariable = "SEXTANT_EVENT_LOOPS"

// DefaultLoops returns entries for Process.Env. A node without an event-loops directive then has the defaults of a machine with eight
// CPUs, where the number of active loops follows the load.
func DefaultLoops() []string { return []string{"GOMAXPROCS=8", loopsVariable + "="} }

// MoveConnections is an entry for Process.Env. A node with several event loops then moves each connection after every request.
const MoveConnections = moveVariable + "=1"

const moveVariable = "SEXTANT_TEST_MOVE_CONNECTIONS"

// Main runs the tests of a package that starts nodes, and exits. Call it from TestMain. Unless SEXTANT_EVENT_LOOPS is set, the nodes
// get three event loops on any machine, because most users run several.
func Main(m *testing.M) {
	if err := os.Setenv(loopsVariable, cmp.Or(os.Getenv(loopsVariable), "3")); err != nil {
		panic(err)
	}
	var err error
	if buildDir, err = os.MkdirTemp("", "sextant-test-"); err != nil {
		panic(err)
	}
	if err := os.Setenv("STATE_DIRECTORY", buildDir); err != nil { // keeps the tools' files out of the home directory
		panic(err)
	}
	code := m.Run()
	_ = os.RemoveAll(buildDir)
	os.Exit(code)
}

// Binary returns the path of the sextant under test: SEXTANT_TEST_BINARY if that is set, or else a
// binary that the first call builds.
func Binary() string { return binary() }

var binary = sync.OnceValue(func() string {
	dependOnSource()
	if path := os.Getenv("SEXTANT_TEST_BINARY"); path != "" {
		return path
	}
	if buildDir == "" {
		panic("proc.Binary needs proc.Main in TestMain")
	}
	// With a cold build cache, packages that build at the same time would each compile the whole server.
	if root, err := moduleRoot(); err == nil {
		defer lockDir(root)()
	}
	path := filepath.Join(buildDir, "sextant")
	// Unlike go build, go run keeps the executable in the build cache, so only the first package links it. With -exec, it runs
	// "cp EXECUTABLE PATH". Profile-guided optimization would compile every package a second time.
	build := exec.Command("go", "run", "-pgo=off", "-exec", "cp", "github.com/sextantdb/sextant/cmd/sextant", path)
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("building the server: %v\n%s", err, out))
	}
	return path
})

// lockDir takes an exclusive lock on a directory, if the file system supports that.
func lockDir(path string) (unlock func()) {
	dir, err := os.Open(path)
	if err != nil {
		return func() {}
	}
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	return func() { _ = dir.Close() }
}

// dependOnSource reads the server's variables and every directory of the module. Go's result cache records what a test reads, but not what its
// child processes read, and would otherwise keep a result after the server has changed.
func dependOnSource() {
	_, _ = os.Getenv(loopsVariable), os.Getenv(moveVariable)
	root, err := moduleRoot()
	if err != nil || root == "." {
		return // the test binary runs outside the go command
	}
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && path != root && strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		return nil
	})
}

var moduleRoot = sync.OnceValues(func() (string, error) {
	gomod, err := exec.Command("go", "env", "GOMOD").Output()
	return filepath.Dir(string(gomod)), err
})

// Run runs a program to its end and returns both of its outputs. It kills the program after Patience.
func Run(argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	return string(out), err
}
