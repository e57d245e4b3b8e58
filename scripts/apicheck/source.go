package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"runtime"
	"strings"

	"golang.org/x/tools/go/packages"
)

// reader reads modules from source, which takes a fraction of the time of a build. It parses each file once.
type reader struct {
	target string // OS/ARCH
	fset   *token.FileSet
	parsed map[string]*ast.File
	// bodies is whether the functions of the module are checked. Those of its dependencies never are.
	bodies bool
}

func newReader() *reader {
	return &reader{target: runtime.GOOS + "/" + runtime.GOARCH, fset: token.NewFileSet(), parsed: map[string]*ast.File{}}
}

// list returns the packages of the module in dir, with their files and imports.
func (r *reader) list(dir string) ([]*packages.Package, error) {
	system, arch, _ := strings.Cut(r.target, "/")
	all, err := packages.Load(&packages.Config{
		Dir:  dir,
		Env:  append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0"),
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedModule,
	}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(all) > 0 || len(all) == 0 {
		return nil, fmt.Errorf("cannot load the packages in %s", dir)
	}
	return all, nil
}

// check gives the packages and their dependencies new Types.
func (r *reader) check(all []*packages.Package) error {
	_, arch, _ := strings.Cut(r.target, "/")
	for p := range packages.Postorder(all) {
		if p.PkgPath == "unsafe" {
			p.Types = types.Unsafe
			continue
		}
		files, err := r.parse(p.GoFiles)
		if err != nil {
			return err
		}
		var failures []error
		config := types.Config{
			Importer:         importsOf{p},
			IgnoreFuncBodies: !r.bodies || p.Module == nil || !p.Module.Main,
			Sizes:            types.SizesFor("gc", arch),
			Error:            func(err error) { failures = append(failures, err) },
		}
		p.Types, err = config.Check(p.PkgPath, r.fset, files, nil)
		if err != nil {
			return errors.Join(failures...)
		}
	}
	return nil
}

func (r *reader) parse(names []string) (files []*ast.File, err error) {
	for _, name := range names {
		if r.parsed[name] == nil {
			file, err := parser.ParseFile(r.fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			r.parsed[name] = file
		}
		files = append(files, r.parsed[name])
	}
	return files, nil
}

// importsOf imports the checked dependencies of a package.
type importsOf struct{ importer *packages.Package }

func (i importsOf) Import(path string) (*types.Package, error) {
	p := i.importer.Imports[path]
	if p == nil {
		return nil, fmt.Errorf("%s does not import %s", i.importer, path)
	}
	return p.Types, nil
}
