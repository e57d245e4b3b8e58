// Package arch checks the rules of docs/internals/architecture.md: the order of imports, what pure packages may not use, and
// that every package has a comment.
package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const module = "github.com/sextantdb/sextant/"

// pure lists the packages that have no I/O, lock, clock, goroutine or unseeded randomness.
var pure = strings.Fields(`
	bus cluster/agent/internal/redisconf cluster/core cluster/endpoint/replicas cluster/endpoint/liveness cluster/endpoint/txn cluster/membership/capacity
	cluster/membership/formation cluster/membership/health cluster/membership/nodelist
	cluster/membership/outbox cluster/membership/placement cluster/membership/shape
	cluster/membership/shared cluster/membership/slotplan cluster/membership/tolerance cluster/recovery/cut
	cluster/recovery/standby cluster/round cluster/shard cluster/shard/commit cluster/shard/keygroup
	cluster/shard/metadata cluster/shard/progress
	cluster/shard/route cluster/shard/slots cluster/shard/slots/protocol
	cluster/tools/manage cluster/sentinel cluster/sim cluster/topology resp resp/command resp/command/dist resp/command/expr
	resp/command/internal/keysort resp/command/internal/vectorset/filter resp/command/internal/work resp/glob resp/internal/compactmap
	resp/internal/balance resp/internal/housekeep resp/internal/prefixmap resp/internal/proxyheader resp/lua/internal/libm resp/lua/lib resp/lua/vm store/internal/jsondoc
	store/feature store/internal/keyset store/internal/sparse store/internal/suggest store/slot store/value store/value/internal/grisu store/value/internal/intset
	store/value/internal/listpack store/value/internal/quicklist store/value/internal/sorted store/value/internal/stream
	store/value/internal/vector`)

// outside lists who may import the packages that must have one home, and why.
var outside = []struct{ pkg, homes, why string }{
	{"github.com/tidwall/redcon", "resp resp/server", "the wire format of requests is resp's"},
	{"github.com/hashicorp/go-msgpack", "bus", "the wire format of the bus is bus's"},
	{"go.uber.org/zap", "cluster/node cluster/node/internal/clustermode cluster/node/internal/datadir cluster/node/internal/host cluster/node/internal/logging cluster/node/internal/process cluster/node/internal/tlsconf", "packages emit typed events; node writes the log"},
	{"github.com/prometheus", "cluster/node/internal/metrics", "packages count with store/stat, which keeps the library off the hot path"},
	{"github.com/spf13/cobra", "cmd/sextant", "the command line is cmd's"},
	{"github.com/minio", "cmd/sextant/internal/bucket", "nodes never access a bucket"},
	{"filippo.io/age", "cmd/sextant/internal/codec", "only the tools encrypt backups"},
	{"github.com/reeflective/readline", "cmd/sextant/internal/cli", "only the built-in client edits lines"},
	{"github.com/redis/go-redis", "", "a client for tests only"},
	{"github.com/anishathalye/porcupine", "", "a checker for tests only"},
	{"github.com/redis/rueidis", "", "a client for tests only"},
	{"github.com/youmark/pkcs8", "cluster/node/internal/tlsconf", "keys are read where their directives are"},
	{"testing", "resp/command/commandtest resp/client/tlstest store/disk/disktest", "test code does not belong in the product"},
}

// shells are the files of pure packages that add a lock and a clock around the pure part.
var shells = map[string]bool{"cluster/shard/commit/tracker.go": true, "cluster/membership/shared/replica.go": true}

// banned are imports a pure package may not have, and why.
var banned = map[string]string{
	"net": "no sockets: bytes in, values out", "os": "no files or environment", "sync": "no shared state",
	"sync/atomic": "no shared state", "os/exec": "no processes", "syscall": "no system calls",
	"golang.org/x/sys/unix": "no system calls", "math/rand": "randomness is seeded and passed in", "log": "events, not log calls",
}

type source struct {
	dir   string
	files map[string]*ast.File // non-test files
}

var fset = token.NewFileSet()

func load(t *testing.T) (*token.FileSet, map[string]*source) {
	all, err := parseTree()
	require.NoError(t, err)
	return fset, all
}

var parseTree = sync.OnceValues(func() (map[string]*source, error) {
	all := map[string]*source{}
	root := filepath.Join("..", "..")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		if d.IsDir() {
			if name := d.Name(); name == "testdata" || name == ".git" || rel == "integration" || rel == "scripts" {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		dir := filepath.ToSlash(filepath.Dir(rel))
		if all[dir] == nil {
			all[dir] = &source{dir: dir, files: map[string]*ast.File{}}
		}
		all[dir].files[filepath.Base(path)] = f
		return nil
	})
	return all, err
})

func dirs(all map[string]*source) (names []string) {
	for d := range all {
		names = append(names, d)
	}
	sort.Strings(names)
	return names
}

// pkgOf returns the import path a selector's base names in file f, or "".
func pkgOf(f *ast.File, x ast.Expr) string {
	id, ok := x.(*ast.Ident)
	if !ok || id.Obj != nil {
		return ""
	}
	for _, imp := range f.Imports {
		path, _ := strconv.Unquote(imp.Path.Value)
		name := path[strings.LastIndexByte(path, '/')+1:]
		if name == "v2" {
			name = "rand"
		}
		if imp.Name != nil {
			name = imp.Name.Name
		}
		if name == id.Name {
			return path
		}
	}
	return ""
}

func TestPurePackagesHaveNoClockGoroutineOrDice(t *testing.T) {
	fset, all := load(t)
	for _, dir := range dirs(all) {
		if !slices.Contains(pure, dir) {
			continue
		}
		for name, f := range all[dir].files {
			if shells[dir+"/"+name] {
				continue
			}
			ast.Inspect(f, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt:
					assert.Fail(t, "goroutine", "%s: a pure package starts none", fset.Position(n.Pos()))
				case *ast.SelectorExpr:
					switch path := pkgOf(f, n.X); {
					case path == "time" && (n.Sel.Name == "Now" || n.Sel.Name == "Since" || n.Sel.Name == "Sleep" || n.Sel.Name == "After"):
						assert.Fail(t, "clock", "%s: time is an argument", fset.Position(n.Pos()))
					case path == "math/rand/v2" && !strings.HasPrefix(n.Sel.Name, "New") && n.Sel.Name != "Rand" && n.Sel.Name != "PCG" && n.Sel.Name != "Source":
						assert.Fail(t, "dice", "%s: randomness is seeded and passed in", fset.Position(n.Pos()))
					}
				}
				return true
			})
		}
	}
}

// mayRecover are packages whose panics of one own type are not broken invariants, and why.
var mayRecover = map[string]string{
	"resp/lua/vm": "a Lua error unwinds Go's stack to the pcall that catches it; what is no *Error, or syntaxError, is thrown on",
}

func TestNoInitAndNoRecover(t *testing.T) {
	fset, all := load(t)
	for _, dir := range dirs(all) {
		for _, f := range all[dir].files {
			ast.Inspect(f, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.FuncDecl:
					assert.False(t, n.Recv == nil && n.Name.Name == "init", "%s: wire by hand, no init()", fset.Position(n.Pos()))
				case *ast.CallExpr:
					if id, ok := n.Fun.(*ast.Ident); ok && id.Name == "recover" && id.Obj == nil && mayRecover[dir] == "" {
						assert.Fail(t, "recover", "%s: a broken invariant stops the process", fset.Position(n.Pos()))
					}
				}
				return true
			})
		}
	}
}

func TestEveryPackageHasOneDoc(t *testing.T) {
	_, all := load(t)
	for _, dir := range dirs(all) {
		var docs []string
		for name, f := range all[dir].files {
			if f.Doc != nil && !strings.HasPrefix(f.Doc.Text(), "//go:build") {
				docs = append(docs, name)
			}
		}
		sort.Strings(docs)
		assert.Len(t, docs, 1, "package %s: exactly one package doc, found in %v", dir, docs)
	}
}

// A raw system call that blocks stalls garbage collection, and with it every goroutine. Packages that
// touch data files must not make one.
func TestNoRawSyscallsOnFiles(t *testing.T) {
	fset, all := load(t)
	for _, dir := range []string{"store/disk", "store/aof", "store/rdb", "store/persist", "cluster/repl"} {
		for _, f := range all[dir].files {
			ast.Inspect(f, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && strings.HasPrefix(s.Sel.Name, "RawSyscall") {
					assert.Fail(t, "raw system call", "%s", fset.Position(n.Pos()))
				}
				return true
			})
		}
	}
}
