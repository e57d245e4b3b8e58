package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hidesSideEffect reports whether n is an if or a switch whose header has a statement that neither declares variables nor sets err.
func hidesSideEffect(n ast.Node) bool {
	var header ast.Stmt
	switch n := n.(type) {
	case *ast.IfStmt:
		header = n.Init
	case *ast.SwitchStmt:
		header = n.Init
	case *ast.TypeSwitchStmt:
		header = n.Init
	}
	a, assigns := header.(*ast.AssignStmt)
	if !assigns {
		return header != nil
	}
	setsErr := len(a.Rhs) == 1 && names(a.Lhs[len(a.Lhs)-1], "err")
	return a.Tok != token.DEFINE && !setsErr
}

// The exempt files are from release 0.1.0. Do not add to their list.
func TestHeadersHideNoSideEffects(t *testing.T) {
	list, err := os.ReadFile("testdata/exempt-headers.txt")
	require.NoError(t, err)
	exempt, root := strings.Fields(string(list)), filepath.Join("..", "..")
	var needed []string
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "testdata", "node_modules"}, d.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"):
			return nil
		}
		f, err := parser.ParseFile(fset, filepath.Join(root, path), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(f) {
			if !hidesSideEffect(n) {
				continue
			}
			if slices.Contains(exempt, path) {
				needed = append(needed, path)
				break
			}
			t.Errorf("%s:%d: move the header's statement to its own line", path, fset.Position(n.Pos()).Line)
		}
		return nil
	}))
	assert.ElementsMatch(t, exempt, needed, "remove the files that no longer need the exemption")
}
