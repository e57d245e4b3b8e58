// Command apicheck prints the incompatible changes between the exported APIs of two source trees
// of one module, and fails if there are any. Otherwise it lists the added names on standard output.
//
//	apicheck OLD_DIR NEW_DIR
//
// It is golang.org/x/exp/apidiff plus support for a type that moved to another package and left an
// alias. The apidiff command rejects such a type without comparing its fields and methods. This is
// a module of its own so that the server does not depend on x/exp and x/tools.
package main

import (
	_ "embed"
	"fmt"
	"go/types"
	"log"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

//go:embed accepted.txt
var accepted string

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apicheck OLD_DIR NEW_DIR")
	}
	changes, added, err := compare(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	if len(changes) > 0 {
		log.Fatal(strings.Join(changes, "\n"))
	}
	for _, name := range added {
		fmt.Println(name)
	}
}

// compare returns the incompatible changes and the added names.
func compare(oldDir, newDir string) (changes, added []string, err error) {
	before, err := load(oldDir)
	if err != nil {
		return nil, nil, err
	}
	after, err := load(newDir)
	if err != nil {
		return nil, nil, err
	}
	followInternalMoves(before, after)
	for _, old := range before.Packages {
		if i := slices.IndexFunc(after.Packages, func(p *types.Package) bool { return p.Path() == old.Path() }); i >= 0 {
			undoMoves(old, after.Packages[i])
		}
	}
	for _, c := range apidiff.ModuleChanges(before, after).Changes {
		if !c.Compatible && !isAccepted(c.Message) {
			changes = append(changes, c.Message)
		} else if name, ok := strings.CutSuffix(c.Message, ": added"); ok {
			added = append(added, strings.TrimPrefix(name, "./"))
		}
	}
	slices.Sort(changes)
	slices.Sort(added)
	return changes, added, nil
}

func isAccepted(message string) bool {
	return slices.ContainsFunc(strings.Split(accepted, "\n"), func(line string) bool { return line != "" && strings.HasPrefix(message, line) })
}

// load returns the packages in dir that other modules can import.
func load(dir string) (*apidiff.Module, error) {
	all, err := packages.Load(&packages.Config{Dir: dir, Mode: packages.NeedName | packages.NeedFiles | packages.NeedTypes | packages.NeedImports | packages.NeedModule}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 || len(all) == 0 {
		return nil, fmt.Errorf("cannot load the packages in %s", dir)
	}
	module := &apidiff.Module{Path: all[0].Module.Path}
	for _, p := range all {
		// A directory that has only tests exports nothing.
		if p.Name != "main" && len(p.GoFiles) > 0 && !strings.Contains(p.PkgPath+"/", "/internal/") {
			module.Packages = append(module.Packages, p.Types)
		}
	}
	return module, nil
}

// undoMoves gives each type that old defined, and that current has as an alias, its old package and name.
func undoMoves(old, current *types.Package) {
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		is, _ := current.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil || was.IsAlias() {
			continue
		}
		if moved, ok := types.Unalias(is.Type()).(*types.Named); ok && moved.Obj().Pkg() != nil && moved.Obj().Pkg() != current {
			*moved.Obj() = *types.NewTypeName(is.Pos(), current, name, moved)
		}
	}
}

// followInternalMoves puts the old types of a moved internal package into the new package of the same name. Programs cannot name
// either path.
func followInternalMoves(before, after *apidiff.Module) {
	was, is := internalPackages(before), internalPackages(after)
	for path, old := range was {
		for _, moved := range is {
			if is[path] != nil || was[moved.Path()] != nil || moved.Name() != old.Name() {
				continue
			}
			for _, name := range old.Scope().Names() {
				if t, ok := old.Scope().Lookup(name).(*types.TypeName); ok {
					*t = *types.NewTypeName(t.Pos(), moved, name, t.Type())
				}
			}
		}
	}
}

// internalPackages returns the module's internal packages that its API refers to, by path.
func internalPackages(m *apidiff.Module) map[string]*types.Package {
	found := map[string]*types.Package{}
	for pending := slices.Clone(m.Packages); len(pending) > 0; pending = pending[1:] {
		for _, p := range pending[0].Imports() {
			if strings.HasPrefix(p.Path(), m.Path+"/") && strings.Contains(p.Path(), "/internal/") && found[p.Path()] == nil {
				found[p.Path()], pending = p, append(pending, p)
			}
		}
	}
	return found
}
