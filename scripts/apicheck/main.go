// Command apicheck prints the incompatible changes between the exported APIs of a module's releases and of its source tree, and
// fails if there are any. Otherwise it lists the names added since the last release on standard output. It can also check the
// module's types for another system.
//
//	apicheck compare DIR RELEASE_DIR...
//	apicheck types DIR OS/ARCH...
//
// It is golang.org/x/exp/apidiff plus support for a type that moved to another package and left an
// alias. The apidiff command rejects such a type without comparing its fields and methods. This is
// a module of its own so that the server does not depend on x/exp and x/tools.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"go/types"
	"log"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

//go:embed accepted.txt
var accepted string

func main() {
	log.SetFlags(0)
	debug.SetGCPercent(400) // most of the heap is syntax trees, which stay
	commands := map[string]func(dir string, args []string) error{"compare": compareWithReleases, "types": checkTypes}
	if len(os.Args) < 4 || commands[os.Args[1]] == nil {
		log.Fatal("usage: apicheck compare DIR RELEASE_DIR..., or apicheck types DIR OS/ARCH...")
	}
	if err := commands[os.Args[1]](os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}

func checkTypes(dir string, targets []string) error {
	r := newReader()
	r.bodies = true
	for _, r.target = range targets {
		all, err := r.list(dir)
		if err == nil {
			err = r.check(all)
		}
		if err != nil {
			return fmt.Errorf("%s does not build: %w", r.target, err)
		}
	}
	return nil
}

func compareWithReleases(dir string, releaseDirs []string) error {
	r := newReader()
	current, err := r.list(dir)
	if err != nil {
		return err
	}
	var incompatible, changes, added []string
	for _, releaseDir := range releaseDirs {
		changes, added, err = compare(r, releaseDir, current)
		if err != nil {
			return err
		}
		for _, change := range changes {
			incompatible = append(incompatible, "since "+filepath.Base(releaseDir)+": "+change)
		}
	}
	if len(incompatible) > 0 {
		return errors.New(strings.Join(incompatible, "\n"))
	}
	for _, name := range added {
		fmt.Println(name)
	}
	return nil
}

// compare returns the incompatible changes and the added names.
func compare(r *reader, releaseDir string, current []*packages.Package) (changes, added []string, err error) {
	release, err := r.list(releaseDir)
	if err != nil {
		return nil, nil, err
	}
	before, err := exported(r, release)
	if err != nil {
		return nil, nil, err
	}
	after, err := exported(r, current)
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

// exported returns the packages that other modules can import. Each call returns new types, because a comparison changes them.
func exported(r *reader, all []*packages.Package) (*apidiff.Module, error) {
	if err := r.check(all); err != nil {
		return nil, err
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

// internalPackages returns the module's internal packages that its importable packages use, by path.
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
