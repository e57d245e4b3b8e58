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

func TestMovedTypeIsStillCompared(t *testing.T) {
	old := writeModule(t, "type T struct{ F int }; func (T) M() {}; func New() *T { return nil }", "")
	for moved, want := range map[string]string{
		"type U struct{ F, G int }; func (U) M() {}": "",
		"type U struct{ G int }; func (U) M() {}":    "./p.T.F: removed",
		"type U struct{ F int }":                     "./p.T.M: removed",
	} {
		current := writeModule(t, `import "example.com/m/internal/q"; type T = q.U; func New() *T { return nil }`, moved)
		changes, err := incompatibleChanges(old, current)
		if got := strings.Join(changes, "\n"); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", moved, got, err, want)
		}
	}
}
