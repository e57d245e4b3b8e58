package core

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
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
	for _, typ := range []reflect.Type{
		reflect.TypeFor[slotProposer](), reflect.TypeFor[slotAssigner](), reflect.TypeFor[redirector](), reflect.TypeFor[former](),
		reflect.TypeFor[voterPlanner](), reflect.TypeFor[changer](), reflect.TypeFor[exitWaits](),
		reflect.TypeFor[liveness](), reflect.TypeFor[leaseHolder](), reflect.TypeFor[candidate](), reflect.TypeFor[inSyncKeeper](), reflect.TypeFor[departure](),
	} {
		require.True(t, seen[typ], "the walk reaches %s", typ)
	}
}

// An embedded component would add its methods and fields to Machine.
func TestMachineEmbedsNoComponent(t *testing.T) {
	var embedded []string
	for field := range reflect.TypeFor[Machine]().Fields() {
		if field.Anonymous {
			embedded = append(embedded, field.Name)
		}
	}
	require.Equal(t, []string{"env", "chosenState", "output"}, embedded)
}

// A component must not receive Machine as an argument or find it in a variable.
func TestOnlyMethodsAndConstructorsNameTheMachine(t *testing.T) {
	var users []string
	for _, file := range parseSources(t) {
		for _, decl := range file.Decls {
			name := "a declaration"
			if fn, ok := decl.(*ast.FuncDecl); ok {
				if fn.Recv != nil && types.ExprString(fn.Recv.List[0].Type) == "*Machine" {
					continue
				}
				name = fn.Name.Name
			} else if gen := decl.(*ast.GenDecl); gen.Tok == token.TYPE {
				name = "type " + gen.Specs[0].(*ast.TypeSpec).Name.Name
			}
			for node := range ast.Preorder(decl) {
				if id, ok := node.(*ast.Ident); ok && id.Name == "Machine" {
					users = append(users, name)
					break
				}
			}
		}
	}
	require.ElementsMatch(t, []string{"type Machine", "New", "newMachine"}, users)
}

func TestOnlyLivenessChangesWhatWasObservedOfAPeer(t *testing.T) {
	fields := reflect.TypeFor[observed]()
	writers := map[string]bool{}
	for name, file := range parseSources(t) {
		for node := range ast.Preorder(file) {
			assignment, ok := node.(*ast.AssignStmt)
			if !ok {
				continue
			}
			for _, target := range assignment.Lhs {
				if field, ok := target.(*ast.SelectorExpr); ok {
					if _, isObserved := fields.FieldByName(field.Sel.Name); isObserved {
						writers[name] = true
					}
				}
			}
		}
	}
	require.Equal(t, map[string]bool{"liveness.go": true, "detector.go": true, "neighbors.go": true}, writers)
}

// parseSources returns the package's files by name, without the tests.
func parseSources(t *testing.T) map[string]*ast.File {
	names, err := filepath.Glob("*.go")
	require.NoError(t, err)
	files := map[string]*ast.File{}
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			files[name], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			require.NoError(t, err)
		}
	}
	return files
}

func TestEachSwitchIsReadOnceInRules(t *testing.T) {
	isSwitch := regexp.MustCompile(`^Rule[A-Z]`)
	readIn := map[string][]string{}
	for name, file := range parseSources(t) {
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
	require.Equal(t, AllRules, Rule(1)<<len(readIn)-1, "every switch is read")
}
