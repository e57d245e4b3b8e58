package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func writeModule(t *testing.T, public, internal string) string {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":          {Data: []byte("module example.com/m\ngo 1.26")},
		"p/p.go":          {Data: []byte("package p\n" + public)},
		"internal/q/q.go": {Data: []byte("package q\n" + internal)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func compareDirs(oldDir, newDir string) (changes, added []string, err error) {
	r := newReader()
	current, err := r.list(newDir)
	if err != nil {
		return nil, nil, err
	}
	return compare(r, oldDir, current)
}

func TestTypesAreCheckedForEachSystem(t *testing.T) {
	dir := writeModule(t, "func F() { onlyOnLinux() }", "")
	if err := os.WriteFile(dir+"/p/p_linux.go", []byte("package p; func onlyOnLinux() {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := checkTypes(dir, []string{"linux/arm64", "darwin/arm64"})
	if err == nil || !strings.HasPrefix(err.Error(), "darwin/arm64 does not build") {
		t.Errorf("got %v; want an error for darwin/arm64", err)
	}
}

func TestMovedTypeIsStillCompared(t *testing.T) {
	old := writeModule(t, "type T struct{ F int }; func (T) M() {}; func New() *T { return nil }", "")
	for moved, want := range map[string]string{
		"type U struct{ F, G int }; func (U) M() {}": "",
		"type U struct{ G int }; func (U) M() {}":    "./p.T.F: removed",
		"type U struct{ F int }":                     "./p.T.M: removed",
	} {
		current := writeModule(t, `import "example.com/m/internal/q"; type T = q.U; func New() *T { return nil }`, moved)
		changes, _, err := compareDirs(old, current)
		if got := strings.Join(changes, "\n"); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", moved, got, err, want)
		}
	}
}

func TestAddedNamesAreListed(t *testing.T) {
	current := writeModule(t, "type T struct{ F, g int }; func (T) M() {}; const C = 1", "func Internal() {}")
	changes, added, err := compareDirs(writeModule(t, "type T struct{}", ""), current)
	if got, want := strings.Join(added, " "), "p.C p.T.F p.T.M"; err != nil || len(changes) > 0 || got != want {
		t.Errorf("got %q, %v, %v; want %q", got, changes, err, want)
	}
}

func TestInternalPackageMayMove(t *testing.T) {
	const types = "type U struct{}; type V struct{}"
	old := writeModule(t, `import "example.com/m/internal/q"; var Same, Changed q.U`, types)
	current := writeModule(t, `import "example.com/m/internal/group/q"; var Same q.U; var Changed q.V`, types)
	if err := os.CopyFS(current+"/internal/group/q", os.DirFS(current+"/internal/q")); err != nil {
		t.Fatal(err)
	}
	changes, _, err := compareDirs(old, current)
	if err != nil || len(changes) != 1 || !strings.HasPrefix(changes[0], "./p.Changed:") {
		t.Errorf("got %q, %v; want only a change of p.Changed", changes, err)
	}
}
