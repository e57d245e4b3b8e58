package core

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A component must not reach Machine through a pointer, or through a function or interface that could hide one.
func TestComponentsCannotReachTheMachine(t *testing.T) {
	machine := reflect.TypeFor[Machine]()
	seen := map[reflect.Type]bool{}
	var walk func(typ reflect.Type, path string)
	walk = func(typ reflect.Type, path string) {
		if pkg := typ.PkgPath(); seen[typ] || pkg != "" && pkg != machine.PkgPath() {
			return
		}
		seen[typ] = true
		switch typ.Kind() {
		case reflect.Func, reflect.Interface:
			t.Errorf("%s has type %s", path, typ)
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			require.NotEqual(t, machine, typ.Elem(), path)
			walk(typ.Elem(), path)
		case reflect.Struct:
			for i := range typ.NumField() {
				walk(typ.Field(i).Type, path+"."+typ.Field(i).Name)
			}
		}
	}
	walk(machine, "Machine")
	require.True(t, seen[reflect.TypeFor[shardRegister]()], "the walk reaches the components' state")
}

func TestEachSwitchIsReadOnceInRules(t *testing.T) {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	isSwitch := regexp.MustCompile(`^(Ablate|Rule)[A-Z]`)
	readIn := map[string][]string{}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok {
				ast.Inspect(fn, func(n ast.Node) bool {
					if id, ok := n.(*ast.Ident); ok && isSwitch.MatchString(id.Name) {
						readIn[id.Name] = append(readIn[id.Name], name)
					}
					return true
				})
			}
		}
	}
	for id, files := range readIn {
		require.Equal(t, []string{"rules.go"}, files, id)
	}
	require.Equal(t, uint64(ablationEnd)*uint64(ruleLimit), uint64(1)<<len(readIn), "every switch is read")
}
