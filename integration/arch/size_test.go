package arch

import (
	"go/ast"
	"go/types"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const useAComponent = "add a component with its own inputs instead; see docs/internals/extending.md"

// names reports whether x is the named type or a pointer to it.
func names(x ast.Expr, name string) bool { return strings.TrimPrefix(types.ExprString(x), "*") == name }

// Lower a limit when its type shrinks.
func TestCentralTypesGainNoMethods(t *testing.T) {
	_, all := load(t)
	for _, c := range []struct {
		dir, name string
		limit     int
	}{
		{"cluster/node", "Node", 127},
		{"cluster/node", "front", 31}, // embedded in Node
		{"resp/dispatch", "Dispatcher", 96},
	} {
		methods := 0
		for _, f := range all[c.dir].files {
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil && names(fn.Recv.List[0].Type, c.name) {
					methods++
				}
			}
		}
		assert.NotZero(t, methods, "%s has no type %s", c.dir, c.name)
		assert.LessOrEqual(t, methods, c.limit, "methods of %s: %s", c.name, useAComponent)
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
	for _, f := range all["cluster/node"].files {
		for node := range ast.Preorder(f) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				continue
			}
			for part := range ast.Preorder(spec.Type) {
				if field, ok := part.(*ast.Field); ok && (names(field.Type, "Node") || names(field.Type, "clusterMode")) {
					holders = append(holders, spec.Name.Name)
				}
			}
		}
	}
	assert.ElementsMatch(t, allowed, holders, useAComponent)
}
