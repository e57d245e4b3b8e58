package local

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	manifestFile = "cluster.json"
	lockFile     = "up.lock"
	stateFile    = "nodes.conf"
)

// manifest is the content of manifestFile.
type manifest struct {
	Shape
	Formed bool `json:"formed"`
}

// dataDir is the locked directory of a cluster. It has one subdirectory per node, named by port.
type dataDir struct {
	manifest
	path string
	lock *os.File
}

func unusableDir(err error) error {
	return session.Errorf("Choose another directory with --dir.", "the directory cannot be used: %v", err)
}

func defaultDir(port int) string {
	state := os.Getenv("XDG_STATE_HOME")
	if state == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "sextant-cluster"
		}
		state = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(state, "sextant", fmt.Sprintf("up-%d", port))
}

// locateDataDir returns the directory without creating or locking it.
func locateDataDir(o Options) (*dataDir, error) {
	if o.Dir == "" {
		o.Dir = defaultDir(o.Port)
	}
	path, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, unusableDir(err)
	}
	return &dataDir{manifest: manifest{Shape: o.Shape}, path: path}, nil
}

func openDataDir(o Options) (*dataDir, error) {
	d, err := locateDataDir(o)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(d.path, 0o755); err != nil {
		return nil, unusableDir(err)
	}
	if d.lock, err = os.OpenFile(filepath.Join(d.path, lockFile), os.O_RDWR|os.O_CREATE, 0o644); err != nil {
		return nil, unusableDir(err)
	}
	if err = d.acquireLock(); err == nil {
		err = d.loadShape(o)
	}
	if err != nil {
		d.unlock()
		return nil, err
	}
	return d, nil
}

// loadShape adopts the shape of an existing cluster, if o allows it.
func (d *dataDir) loadShape(o Options) error {
	err := d.readManifest()
	if err == nil && o.RequireShape && d.Shape != o.Shape {
		return session.Errorf("Omit these flags to start that cluster, or choose another directory with --dir.",
			"the directory %s has a cluster of --nodes %d --replicas %d --port %d", d.path, d.Nodes, d.Replicas, d.Port)
	}
	return err
}

// acquireLock excludes other supervisors, and records our pid for their error message.
func (d *dataDir) acquireLock() error {
	if err := syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		content, _ := os.ReadFile(d.lock.Name())
		pid := strings.TrimSpace(string(content))
		return session.Errorf("Stop it (kill "+pid+"), or choose another --dir and --port.",
			"the directory %s is locked by another sextant cluster up (pid %s)", d.path, pid)
	}
	err := d.lock.Truncate(0)
	if err == nil {
		_, err = fmt.Fprintln(d.lock, os.Getpid())
	}
	if err != nil {
		return unusableDir(err)
	}
	return nil
}

func (d *dataDir) unlock() { _ = d.lock.Close() }

func (d *dataDir) readManifest() error {
	path := filepath.Join(d.path, manifestFile)
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &d.manifest)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return session.Errorf("Repair or delete the file, or choose another directory with --dir.", "%s is not readable: %v", path, err)
	}
	return nil
}

func (d *dataDir) markFormed() error {
	if d.Formed {
		return nil
	}
	d.Formed = true
	content, err := json.MarshalIndent(d.manifest, "", "  ")
	if err == nil {
		err = os.WriteFile(filepath.Join(d.path, manifestFile), append(content, '\n'), 0o644)
	}
	if err != nil {
		return unusableDir(err)
	}
	return nil
}

func (d *dataDir) nodeDir(port int) string { return filepath.Join(d.path, strconv.Itoa(port)) }

// selfRecord matches the node's own id in a state file.
var selfRecord = regexp.MustCompile(`(?m)^\S+ \S+ self (?:\S+ )*?id=(\S+)`)

// checkUniqueIDs detects a node directory that is a copy of another.
func (d *dataDir) checkUniqueIDs() error {
	paths := map[string]string{} // by node id
	for i := range d.Nodes {
		path := filepath.Join(d.nodeDir(d.Port+i), stateFile)
		content, _ := os.ReadFile(path) // the node itself reports an unreadable file
		match := selfRecord.FindStringSubmatch(string(content))
		if match == nil {
			continue
		}
		if first, ok := paths[match[1]]; ok {
			return session.Errorf("Delete the copy, and that node rejoins as a new replica.", "%s and %s hold the same node id %s", first, path, match[1])
		}
		paths[match[1]] = path
	}
	return nil
}
