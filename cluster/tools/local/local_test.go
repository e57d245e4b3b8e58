package local

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDataDirIsLockedAndKeepsItsShape(t *testing.T) {
	o := Options{Dir: t.TempDir(), Shape: Shape{8, 1, 7100}}
	d, err := openDataDir(o)
	require.NoError(t, err)
	assert.False(t, d.Formed)
	_, err = openDataDir(o)
	require.ErrorContains(t, err, fmt.Sprintf("locked by another sextant cluster up (pid %d)", os.Getpid()))
	require.NoError(t, d.markFormed())
	d.unlock()
	path := filepath.Join(o.Dir, manifestFile)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.JSONEq(t, `{"nodes":8,"replicas":1,"port":7100,"formed":true}`, string(content))

	o.Shape = Shape{6, 1, 7000}
	d, err = openDataDir(o)
	require.NoError(t, err)
	assert.Equal(t, manifest{Shape{8, 1, 7100}, true}, d.manifest)
	d.unlock()

	o.RequireShape = true
	_, err = openDataDir(o)
	assert.ErrorContains(t, err, "has a cluster of --nodes 8 --replicas 1 --port 7100")
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o644))
	_, err = openDataDir(o)
	assert.ErrorContains(t, err, manifestFile)
}

func TestCopiedNodeIsDetected(t *testing.T) {
	d := &dataDir{path: t.TempDir(), manifest: manifest{Shape: Shape{Nodes: 3, Port: 7000}}}
	var paths []string
	for i, id := range []string{"aa", "bb", "aa"} {
		require.NoError(t, os.Mkdir(d.nodeDir(7000+i), 0o755))
		paths = append(paths, filepath.Join(d.nodeDir(7000+i), stateFile))
		state := "1234abcd 0 sextant-cluster 1 1\n1234abcd 1 self id=" + id + " cluster=01 boot=1\n"
		require.NoError(t, os.WriteFile(paths[i], []byte(state), 0o644))
	}
	assert.EqualError(t, d.checkUniqueIDs(), paths[0]+" and "+paths[2]+" hold the same node id aa")
	d.Nodes = 2
	assert.NoError(t, d.checkUniqueIDs())
}

func TestDefaultDirectory(t *testing.T) {
	state := t.TempDir()
	t.Setenv("XDG_STATE_HOME", state)
	d, err := openDataDir(Options{Shape: Shape{Port: 7000}})
	require.NoError(t, err)
	defer d.unlock()
	assert.Equal(t, filepath.Join(state, "sextant", "up-7000"), d.path)
	_, err = openDataDir(Options{Dir: filepath.Join(d.path, lockFile, "x")})
	assert.ErrorContains(t, err, "the directory cannot be used")
}

func TestFullDiskIsNotMistakenForACorruptFile(t *testing.T) {
	p := &process{output: fmt.Appendf(nil, "cluster configuration file /d/nodes.conf: write /d/nodes.conf.new: %v\n", syscall.ENOSPC)}
	assert.Contains(t, p.advice(), "Free space")
}
