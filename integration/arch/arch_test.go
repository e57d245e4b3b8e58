// Package arch keeps the law of the house: which package may import which, what pure
// packages may not touch, and that every package says what it is. The table below is the
// law; a package that is not in it has no floor and fails the test.
package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const module = "github.com/sextantdb/sextant/"

// pkg is the law for one package. may lists what of ours it may import; an entry ending in
// "/..." stands for everything below, "+" for the rules of a set named in sets.
type pkg struct {
	path string
	pure bool // no net, os, sync, zap, time.Now, go statement or global rand
	may  string
}

// law is the import table that docs/internals/architecture.md describes, lowest layers first.
var law = []pkg{
	{"resp/command/dist", true, ""},
	{"store/stat", false, ""},
	{"store/arena", false, ""},
	{"store/internal/pool", false, "store/arena"},
	{"store/internal/hnsw", false, "store/internal/pool"},
	{"store/internal/keyset", true, ""},
	{"store/internal/density", false, ""},
	{"store/internal/dictionary", false, ""},
	{"store/internal/jsondoc", true, "store/internal/pool"},
	{"store/internal/sketch", false, "store/arena store/internal/pool"},
	{"store/internal/sparse", true, "store/internal/pool"},
	{"store/slot", true, "store/internal/keyset"},
	{"resp/internal/prefixmap", true, "store/slot"}, // before resp, whose rule would match it first
	{"resp/internal/fastclock", false, ""},
	{"resp/internal/housekeep", true, ""},
	{"store/disk", false, ""},
	{"store/disk/disktest", false, "store/disk"},
	{"store/value", true, "store/value/internal/... store/arena store/internal/pool store/internal/hnsw store/internal/jsondoc store/internal/sketch store/internal/sparse"},
	{"store", false, "store/internal/density store/internal/dictionary store/internal/keyset store/slot store/stat store/arena store/value"},
	{"store/rdb", false, "store/internal/pool store/internal/hnsw store/internal/jsondoc store/value store/internal/sketch"},
	{"store/aof", false, "store/stat store/disk resp"},
	{"store/snapshot", false, "store store/slot store/value store/stat"},
	{"store/journal", false, "store resp"},
	{"store/persist", false, "store store/journal store/slot store/value store/stat store/snapshot store/rdb store/aof store/disk"},

	{"resp", true, ""},
	{"resp/glob", true, ""},
	{"resp/acl", false, "resp/glob"},
	{"resp/uring", false, ""},
	{"resp/server", false, "resp resp/uring store/stat"},
	{"resp/client", false, "resp"},
	{"resp/client/tlstest", false, ""},
	{"resp/internal/compactmap", true, ""},
	{"resp/channel", false, "resp resp/glob store/slot resp/internal/prefixmap"},
	{"resp/tracking", false, "store/slot resp resp/internal/compactmap resp/internal/prefixmap"},
	{"resp/observe", false, "store/stat"},
	{"resp/lua/internal/libm", true, ""},
	{"resp/lua/vm", true, "resp/lua/internal/libm"},
	{"resp/lua/lib", true, "resp/lua/vm"},
	{"resp/lua", false, "resp resp/lua/vm resp/lua/lib resp/observe"},
	{"resp/session", false, "resp resp/acl"},
	{"resp/command/internal/work", true, "resp"},
	{"resp/command/internal/array", false, "+family resp/glob resp/command/internal/work"},
	{"resp/command/internal/json", false, "+family"},
	{"resp/command/internal/sketch", false, "+family resp/command/internal/work"},
	{"resp/command/internal/vectorset/filter", true, "resp resp/command/internal/work"},
	{"resp/command/internal/vectorset", false, "+family resp/command/internal/vectorset/filter"},
	{"resp/command/expr", true, "resp/command/internal/vectorset/filter"},
	{"resp/command/internal/keysort", true, "resp/command"},
	{"resp/command", true, "store/journal resp resp/acl resp/session store store/slot store/value"},
	{"resp/command/generic", false, "+family store/rdb resp/glob"},
	{"resp/command/str", false, "+family"},
	{"resp/command/bitmap", false, "+family"},
	{"resp/command/hll", false, "+family"},
	{"resp/command/geo", false, "+family resp/command/internal/keysort"},
	{"resp/command/sorting", false, "+family resp/command/internal/keysort"},
	{"resp/command/hash", false, "+family resp/glob"},
	{"resp/command/set", false, "+family resp/glob"},
	{"resp/command/list", false, "+family"},
	{"resp/command/zset", false, "+family resp/command/internal/keysort resp/glob"},
	{"resp/command/stream", false, "+family"},
	{"resp/command/txn", false, "+family"},
	{"resp/command/script", false, "+family resp/lua resp/glob store/rdb"},
	{"resp/command/pubsub", false, "+family resp/channel"},
	{"resp/command/conn", false, "+family resp/tracking"},
	{"resp/command/users", false, "+family"},
	{"resp/command/admin", false, "+family resp/command/internal/... resp/observe store/stat resp/glob store/rdb"},
	{"resp/dispatch", false, "resp resp/acl resp/internal/compactmap resp/internal/fastclock resp/internal/housekeep resp/server resp/command resp/session resp/channel resp/tracking resp/observe store store/slot store/stat store/value"},
	{"resp/command/commandtest", false, "resp resp/acl resp/command resp/dispatch resp/session store store/value"},

	{"bus", true, "store/slot"},
	{"bus/wire", false, ""},
	{"bus/link", false, "bus bus/wire store/stat"},

	{"cluster/topology", true, "bus store/slot"},
	{"cluster/internal/membership/coalesce", false, ""},
	{"cluster/internal/membership/tolerance", true, ""},
	{"cluster/internal/membership/health", true, "cluster/internal/membership/tolerance cluster/topology bus store/slot"},
	{"cluster/internal/membership/capacity", true, "store/slot"},
	{"cluster/internal/shard/commit", true, "bus cluster/topology"},
	{"cluster/internal/membership/peers", false, "cluster/topology resp/client"},
	{"cluster/internal/shard/slots", true, "cluster/topology store/slot"},
	{"cluster/internal/shard/slots/protocol", true, "bus cluster/internal/shard/slots cluster/topology resp store/slot"},
	{"cluster/core", true, "cluster/topology bus store/slot"},
	{"cluster/sentinel", true, "resp resp/glob"},
	{"cluster/internal/membership/placement", true, "store/slot"},
	{"cluster/internal/membership/shape", true, "cluster/core cluster/internal/membership/placement cluster/internal/membership/shared cluster/topology bus store/slot"},
	{"cluster/internal/membership/formation", true, "cluster/core cluster/internal/membership/placement cluster/topology bus store/slot"},
	{"cluster/manage", true, "cluster/internal/membership/health cluster/internal/membership/placement cluster/topology store/slot"},
	{"cluster/internal/shard/route", true, "cluster/core cluster/topology resp resp/command store/slot"},
	{"cluster/internal/recovery/standby/applier", false, "cluster/internal/search/catalog bus cluster/internal/membership/health cluster/internal/shard/metadata cluster/internal/membership/shared cluster/internal/recovery/standby cluster/topology resp resp/command resp/dispatch store store/slot store/stat"},
	{"cluster/internal/recovery/standby", true, "cluster/internal/recovery/cut cluster/internal/membership/shared store/slot"},
	{"cluster/internal/recovery/cut", true, "store/slot"},
	{"cluster/internal/recovery/feedserver", false, "bus cluster/internal/shard/commit cluster/internal/recovery/cut cluster/internal/membership/health cluster/internal/shard/metadata cluster/internal/membership/shared cluster/topology resp resp/command resp/dispatch store store/journal store/slot store/stat"},
	{"cluster/internal/tools/feed", false, "cluster/internal/recovery/cut cluster/internal/tools/follow cluster/manage resp resp/client store/rdb store/slot"},
	{"cluster/internal/shard/keygroup/registry", false, "bus cluster/internal/membership/health cluster/internal/shard/keygroup cluster/internal/shard/metadata cluster/internal/membership/shared cluster/topology resp resp/command resp/dispatch store store/slot store/stat"},
	{"cluster/internal/shard/keygroup", true, "bus cluster/internal/membership/shared cluster/topology store/slot"},
	{"cluster/internal/search/ft", false, "resp resp/command/expr resp/glob store/slot store/value"},
	{"cluster/internal/search/catalog", false, "cluster/internal/search/ft resp"},
	{"cluster/internal/search", false, "bus cluster/internal/shard/metadata cluster/internal/endpoint cluster/internal/membership/health cluster/internal/search/catalog cluster/internal/search/ft cluster/internal/membership/shared cluster/topology resp resp/acl resp/command resp/command/dist resp/dispatch store store/slot store/stat store/value"},
	{"cluster/internal/shard/metadata", true, "store/rdb"},
	{"cluster/internal/membership/outbox", true, "cluster/core"},
	{"cluster/internal/shard", true, "cluster/core cluster/topology bus"},
	{"cluster/internal/endpoint/txn/plan", false, "cluster/internal/shard/keygroup cluster/internal/endpoint/txn resp resp/acl resp/command resp/dispatch resp/lua store store/slot store/value"},
	{"cluster/internal/endpoint/txn/crossshard", false, "cluster/internal/membership/coalesce bus cluster/internal/shard/metadata cluster/internal/endpoint/txn cluster/internal/endpoint/txn/plan cluster/topology resp resp/command resp/dispatch store store/rdb store/slot store/stat store/value"},
	{"cluster/internal/endpoint/txn", true, "store/slot"},
	{"cluster/sim", true, "cluster/internal/recovery/cut cluster/internal/shard/keygroup cluster/internal/membership/shape cluster/internal/shard/slots/protocol cluster/internal/membership/shared cluster/internal/shard/route resp/command cluster/internal/endpoint/txn cluster/internal/membership/formation cluster/internal/shard/commit cluster/internal/shard cluster/internal/shard/slots cluster/core cluster/internal/membership/outbox cluster/topology bus store/slot"},
	{"cluster/agent/internal/redisconf", true, "cluster/core cluster/manage cluster/topology bus store/slot"},
	{"cluster/agent", false, "cluster/agent/internal/redisconf cluster/internal/shard/route cluster/core cluster/internal/membership/outbox cluster/internal/endpoint/scancursor cluster/topology bus bus/link resp resp/command resp/glob resp/session store store/disk store/slot store/stat store/value"},
	{"cluster/repl", false, "cluster/internal/membership/coalesce cluster/internal/shard/commit cluster/internal/membership/peers store store/journal store/disk store/slot store/stat store/value store/snapshot store/rdb resp resp/client resp/command resp/session bus/wire"},
	{"cluster/internal/membership/identity", false, "bus resp/acl"},
	{"cluster/internal/endpoint/census", false, "cluster/internal/membership/coalesce bus resp/channel"},
	{"cluster/fanout", false, "bus resp/channel store/stat"},
	{"cluster/migrate", false, "cluster/internal/shard/commit cluster/internal/membership/peers cluster/topology bus store/value store store/rdb store/slot resp resp/client resp/command resp/session"},
	{"cluster/console", false, "resp/command/dist cluster/internal/membership/health cluster/internal/membership/peers bus cluster/core cluster/internal/membership/tolerance resp resp/acl resp/client store/slot store/value cluster/topology"},
	{"cluster/watch", false, "cluster/sentinel resp resp/client resp/command resp/glob store/stat store/value"},
	{"cluster/node/internal/config", false, "cluster/internal/shard/keygroup store/slot cluster/sentinel resp resp/acl resp/command resp/command/admin resp/glob resp/observe store store/disk store/value"},
	{"cluster/node/internal/logging", false, "cluster/node/internal/config"},
	{"cluster/node/internal/datadir", false, "cluster/internal/shard cluster/node/internal/logging cluster/topology bus store/aof store/disk store/journal store/persist store/rdb"},
	{"cluster/node/internal/memlimit", false, ""},
	{"cluster/node/internal/secrets", false, ""},
	{"cluster/node/internal/reconcile", false, "cluster/internal/membership/coalesce cluster/core cluster/internal/membership/capacity cluster/internal/membership/health cluster/internal/membership/peers cluster/internal/membership/shape cluster/internal/membership/shared cluster/topology bus resp resp/client resp/command store/slot store/stat"},
	{"cluster/node/internal/seeds", false, "cluster/internal/membership/formation cluster/internal/membership/peers cluster/manage cluster/topology bus"},
	{"cluster/node/internal/stall", false, ""},
	{"cluster/node/internal/process", false, "cluster/node/internal/config cluster/node/internal/logging"},
	{"cluster/node/internal/tlsconf", false, "cluster/node/internal/config cluster/node/internal/logging resp/client"},
	{"cluster/node/internal/workload", false, "+family cluster/node/internal/config cluster/topology resp/observe"},
	{"cluster/node/internal/metrics", false, "cluster/internal/membership/health cluster/internal/membership/tolerance cluster/repl cluster/topology resp/observe store store/persist store/slot store/stat"},
	{"cluster/node/internal/info", false, "cluster/node/internal/config cluster/node/internal/process cluster/migrate cluster/repl resp/... store store/..."},
	{"cluster/internal/shard/slots/transfer", false, "bus cluster/internal/shard/slots cluster/internal/shard/slots/protocol cluster/internal/membership/capacity cluster/core cluster/migrate cluster/topology resp resp/client resp/command resp/dispatch store store/rdb store/slot store/stat store/value"},
	{"cluster/internal/endpoint", false, "bus cluster/internal/membership/peers cluster/topology resp resp/channel resp/command resp/dispatch resp/server resp/session store/slot store/stat"},
	{"cluster/internal/endpoint/gather", false, "bus cluster/internal/endpoint cluster/internal/endpoint/scancursor cluster/topology resp resp/command store/slot store/value"},
	{"cluster/internal/endpoint/scancursor", false, "store/slot"},
	{"cluster/internal/membership/shared", true, "cluster/internal/membership/coalesce bus cluster/core cluster/topology"},
	{"cluster/node/internal/overlay", false, "cluster/internal/membership/shared cluster/node/internal/config resp resp/acl resp/command resp/command/admin resp/command/script resp/command/users resp/lua resp/session store"},
	{"cluster/node", false, "..."},
	{"cluster/internal/tools/archive", false, "cluster/internal/search/catalog cluster/internal/shard/keygroup cluster/internal/membership/shared cluster/migrate store store/arena store/rdb store/slot store/value"},
	{"cluster/internal/tools/follow/replay", false, "resp store/rdb store/slot store/value"},
	{"cluster/internal/tools/redo", false, "cluster/internal/tools/follow/replay resp store/slot"},
	{"cluster/internal/tools/follow", false, "cluster/internal/tools/follow/replay resp resp/client store/rdb"},
	{"cluster/admin", false, "cluster/internal/recovery/standby cluster/internal/shard/keygroup cluster/internal/tools/follow cluster/internal/membership/shared cluster/internal/membership/health cluster/internal/membership/placement cluster/internal/membership/capacity cluster/internal/membership/tolerance cluster/internal/tools/follow/replay cluster/internal/tools/archive cluster/internal/tools/redo cluster/internal/tools/feed store/rdb store/value cluster/manage resp resp/client store/slot store cluster/internal/search/catalog"},
	{"cluster/local", false, "cluster/admin cluster/manage cluster/node resp resp/client"},
	{"cmd/sextant/internal/bucket", false, "resp/client"},
	{"cmd/sextant/internal/codec", false, ""},
	{"cmd/sextant/internal/cli", false, "cluster/admin resp resp/client resp/command"},
	{"cmd/sextant", false, "cluster/admin cluster/local cluster/manage cluster/node resp/client"},
}

var sets = map[string]string{
	"+family": "resp resp/acl resp/command resp/session store store/slot store/value",
}

// outside lists who may import the packages that must have one home, and why.
var outside = []struct{ pkg, homes, why string }{
	{"github.com/tidwall/redcon", "resp resp/server", "the wire format of requests is resp's"},
	{"github.com/hashicorp/go-msgpack", "bus", "the wire format of the bus is bus's"},
	{"go.uber.org/zap", "cluster/node cluster/node/internal/datadir cluster/node/internal/logging cluster/node/internal/process cluster/node/internal/tlsconf", "packages emit typed events; node writes the log"},
	{"github.com/prometheus", "cluster/node/internal/metrics", "packages count with store/stat, which keeps the library off the hot path"},
	{"github.com/spf13/cobra", "cmd/sextant", "the command line is cmd's"},
	{"github.com/minio", "cmd/sextant/internal/bucket", "nodes never access a bucket"},
	{"filippo.io/age", "cmd/sextant/internal/codec", "only the tools encrypt backups"},
	{"github.com/reeflective/readline", "cmd/sextant/internal/cli", "only the built-in client edits lines"},
	{"github.com/redis/go-redis", "", "a client for tests only"},
	{"github.com/anishathalye/porcupine", "", "a checker for tests only"},
	{"github.com/redis/rueidis", "", "a client for tests only"},
	{"github.com/youmark/pkcs8", "cluster/node/internal/tlsconf", "keys are read where their directives are"},
	{"testing", "resp/command/commandtest resp/client/tlstest", "test code does not belong in the product"},
}

// shells are the files of pure packages that add a lock and a clock around the pure part.
var shells = map[string]bool{"cluster/internal/shard/commit/tracker.go": true, "cluster/internal/membership/shared/replica.go": true}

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

func load(t *testing.T) (fset *token.FileSet, all map[string]*source) {
	fset = token.NewFileSet()
	all = map[string]*source{}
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
	require.NoError(t, err)
	return fset, all
}

func dirs(all map[string]*source) (names []string) {
	for d := range all {
		names = append(names, d)
	}
	sort.Strings(names)
	return names
}

func findLaw(dir string) (pkg, bool) {
	for _, p := range law {
		if p.path == dir || strings.HasPrefix(dir, p.path+"/internal") {
			return p, true
		}
	}
	return pkg{}, false
}

func (p pkg) allows(target string) bool {
	if strings.HasPrefix(target, p.path+"/internal") {
		return true
	}
	if target == "resp/command/dist" && (p.path == "resp/command" || p.allows("resp/command")) { // it is part of a table entry
		return true
	}
	words := strings.Fields(p.may)
	for i := 0; i < len(words); i++ {
		w := words[i]
		if more, ok := sets[w]; ok {
			words = append(words, strings.Fields(more)...)
			continue
		}
		if w == "..." || w == target || strings.HasSuffix(w, "/...") && strings.HasPrefix(target, strings.TrimSuffix(w, "...")) {
			return true
		}
	}
	return false
}

func TestImportsKeepTheFloors(t *testing.T) {
	_, all := load(t)
	for _, dir := range dirs(all) {
		p, ok := findLaw(dir)
		if !assert.True(t, ok, "package %s has no floor: give it a line in the law", dir) {
			continue
		}
		for name, f := range all[dir].files {
			for _, imp := range f.Imports {
				path, _ := strconv.Unquote(imp.Path.Value)
				if ours, is := strings.CutPrefix(path, module); is {
					assert.True(t, p.allows(ours), "%s/%s must not import %s", dir, name, ours)
					continue
				}
				if why, bad := banned[path]; bad && p.pure && !shells[dir+"/"+name] {
					assert.Fail(t, "impure import", "%s/%s is pure and imports %s: %s", dir, name, path, why)
				}
				for _, o := range outside {
					if path == o.pkg || strings.HasPrefix(path, o.pkg+"/") {
						assert.Contains(t, strings.Fields(o.homes), dir, "%s/%s imports %s: %s", dir, name, path, o.why)
					}
				}
			}
		}
	}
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
		p, _ := findLaw(dir)
		if !p.pure {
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

func TestLawHasNoDeadRules(t *testing.T) {
	seen := map[string]bool{}
	for _, p := range law {
		assert.False(t, seen[p.path], "%s stands twice", p.path)
		seen[p.path] = true
	}
	for _, p := range law {
		for _, w := range strings.Fields(p.may) {
			if !strings.HasSuffix(w, "...") && sets[w] == "" {
				assert.True(t, seen[w], "%s may import %s, which is in no line", p.path, w)
			}
		}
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
