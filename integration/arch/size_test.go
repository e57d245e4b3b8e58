package arch

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const useAComponent = "add a component with its own inputs instead; see docs/internals/extending.md"

// names reports whether x is the named type or a pointer to it.
func names(x ast.Expr, name string) bool { return strings.TrimPrefix(types.ExprString(x), "*") == name }

// methods counts the methods of a type, including those that its embedded types promote.
func methods(t *testing.T, pkg *source, name string) (n int) {
	for _, f := range pkg.files {
		for node := range ast.Preorder(f) {
			if fn, ok := node.(*ast.FuncDecl); ok && fn.Recv != nil && names(fn.Recv.List[0].Type, name) {
				n++
			}
			spec, ok := node.(*ast.TypeSpec)
			if !ok || spec.Name.Name != name {
				continue
			}
			if s, ok := spec.Type.(*ast.StructType); ok {
				for _, field := range s.Fields.List {
					if embedded := strings.TrimPrefix(types.ExprString(field.Type), "*"); field.Names == nil {
						assert.NotContains(t, embedded, ".", "%s embeds a type of another package", name)
						n += methods(t, pkg, embedded)
					}
				}
			}
		}
	}
	return n
}

// Lower a limit when its type shrinks.
func TestCentralTypesGainNoMethods(t *testing.T) {
	_, all := load(t)
	for _, c := range []struct {
		dir, name string
		limit     int
	}{
		{"cluster/core", "Machine", 278},
		{"cluster/node", "Node", 157},
		{"cluster/repl", "Engine", 87},
		{"resp/dispatch", "Dispatcher", 121},
		{"resp/dispatch", "worker", 128},
		{"resp/server", "Conn", 125},
		{"store", "Txn", 201},
	} {
		n := methods(t, all[c.dir], c.name)
		assert.NotZero(t, n, "%s has no type %s", c.dir, c.name)
		assert.LessOrEqual(t, n, c.limit, "methods of %s: %s", c.name, useAComponent)
	}
}

func TestComponentsDoNotPointToTheNode(t *testing.T) {
	// The embedding API, and the node's own implementations of other packages' interfaces.
	allowed := []string{
		"Instance", "aofObserver", "debugger", "groupCommit", "memoryAdmin", "moduleTarget",
		"replDispatcher", "replReplies", "replStorage", "saver", "shutdown",
	}
	var holders []string
	_, all := load(t)
	files := slices.Collect(maps.Values(all["cluster/node"].files))
	files = slices.AppendSeq(files, maps.Values(all["cluster/node/internal/clustermode"].files))
	for _, f := range files {
		for node := range ast.Preorder(f) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				continue
			}
			for part := range ast.Preorder(spec.Type) {
				if field, ok := part.(*ast.Field); ok && (names(field.Type, "Node") || names(field.Type, "Mode") || names(field.Type, "clustermode.Mode")) {
					holders = append(holders, spec.Name.Name)
				}
			}
		}
	}
	assert.ElementsMatch(t, allowed, holders, useAComponent)
}
