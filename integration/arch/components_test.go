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
				if field, ok := part.(*ast.Field); ok && (names(field.Type, "node") || names(field.Type, "Mode") || names(field.Type, "clustermode.Mode")) {
					holders = append(holders, spec.Name.Name)
				}
			}
		}
	}
	assert.ElementsMatch(t, allowed, holders, useAComponent)
}
