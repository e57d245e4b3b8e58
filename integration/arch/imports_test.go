package arch

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// groups are the directories of cluster that lie between the cluster protocol and the node, lowest first.
var groups = []string{
	"cluster/atomicfile", "cluster/textfile", "cluster/membership", "cluster/shard", "cluster/endpoint",
	"cluster/timeseries", "cluster/search", "cluster/recovery", "cluster/tools",
}

// importGraph maps each non-test file to its imports. Paths within this module are relative to its root.
func importGraph(t *testing.T) map[string][]string {
	_, all := load(t)
	graph := map[string][]string{}
	for dir, source := range all {
		for name, f := range source.files {
			for _, spec := range f.Imports {
				graph[dir+"/"+name] = append(graph[dir+"/"+name], strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module))
			}
		}
	}
	return graph
}

// rank returns the index of the last tree that contains name, or -1.
func rank(name string, trees ...string) int {
	for i, tree := range slices.Backward(trees) {
		if strings.HasPrefix(name+"/", tree+"/") {
			return i
		}
	}
	return -1
}

func within(name string, trees ...string) bool { return rank(name, trees...) >= 0 }

// forbid reports each import that breaks a rule.
func forbid(t *testing.T, rule string, breaks func(file, imported string) bool) {
	t.Helper()
	for file, imports := range importGraph(t) {
		for _, imported := range imports {
			if breaks(file, imported) {
				t.Errorf("%s imports %s, but %s", file, imported, rule)
			}
		}
	}
}

func TestTreesImportOnlyLowerTrees(t *testing.T) {
	trees := []string{"store", "resp", "bus", "cluster", "cmd", "integration"}
	forbid(t, "the order is "+strings.Join(trees, ", "), func(file, imported string) bool {
		codec := imported == "resp" && within(file, "store/aof", "store/journal")
		return rank(imported, trees...) > rank(file, trees...) && !codec
	})
	forbid(t, "handlers know neither connections nor the dispatcher", func(file, imported string) bool {
		return within(file, "resp/command") && !within(file, "resp/command/commandtest") && within(imported, "resp/server", "resp/dispatch")
	})
}

func TestGroupsFormNoCycle(t *testing.T) {
	_, all := load(t)
	for _, group := range groups {
		assert.Contains(t, all[group].files, "doc.go", group)
	}
	// Package local configures and starts nodes, so it is the one tool above them.
	order := slices.Concat([]string{"cluster/topology", "cluster/core"}, groups, []string{"cluster/node", "cluster/tools/local"})
	forbid(t, "the order is "+strings.Join(order, ", "), func(file, imported string) bool {
		return within(file, order...) && rank(imported, order...) > rank(file, order...)
	})
}

func TestServerImportsNoTool(t *testing.T) {
	tools := []string{"cluster/tools", "cmd"}
	forbid(t, "the server never imports a tool", func(file, imported string) bool {
		// The embedded cluster is a tool, and part of the stable API of package node.
		return within(imported, tools...) && !within(file, tools...) && file != "cluster/node/embedcluster.go"
	})
}

func TestPurePackagesDoNoIO(t *testing.T) {
	_, all := load(t)
	assert.Subset(t, dirs(all), pure)
	// These have locks or allocate memory, and are otherwise data structures.
	inMemory := []string{
		"store", "store/arena", "store/internal/dictionary", "store/internal/hnsw", "store/internal/pool", "store/internal/sketch",
		"store/journal", "store/rdb", "store/series", "resp/acl", "resp/session",
	}
	forbid(t, "its package is pure", func(file, imported string) bool {
		impure := banned[imported] != "" || all[imported] != nil && !slices.Contains(pure, imported) && !slices.Contains(inMemory, imported)
		return impure && slices.Contains(pure, path.Dir(file)) && !shells[file]
	})
}

func TestLibrariesStayInTheirPackages(t *testing.T) {
	for _, o := range outside {
		forbid(t, o.why, func(file, imported string) bool {
			return within(imported, o.pkg) && !slices.Contains(strings.Fields(o.homes), path.Dir(file))
		})
	}
}
