package repl

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A side must not hold the Engine or receive it as an argument.
func TestSidesCannotReachTheEngine(t *testing.T) {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	var users []string
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			user := name
			if fn, ok := decl.(*ast.FuncDecl); ok {
				if fn.Recv != nil && types.ExprString(fn.Recv.List[0].Type) == "*Engine" {
					continue
				}
				user = fn.Name.Name
			}
			for node := range ast.Preorder(decl) {
				if id, ok := node.(*ast.Ident); ok && id.Name == "Engine" {
					users = append(users, user)
					break
				}
			}
		}
	}
	require.Equal(t, []string{"engine.go", "New"}, users, "only the type's declaration and its constructor name it")
}
