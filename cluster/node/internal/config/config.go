// Package config parses, validates and rewrites a node's configuration. The table in table.go defines
// every directive. The package does not apply settings: the node registers its components with Watch.
package config

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/glob"
	"github.com/sextantdb/sextant/store/disk"
)

// CompatVersion is the Redis version of the data files and of replication. Clients see Values.ReportedRedisVersion.
const CompatVersion = "7.2.4"

// ReportedVersion is the default of reported-redis-version.
const ReportedVersion = "7.4.0"

// Config holds a node's current settings. Its methods are safe for concurrent use. Watchers
// must be registered before the node starts. Changes are serialized, and hooks run on the caller's goroutine.
type Config struct {
	table  []*directive          // immutable
	byName map[string]*directive // names and aliases, lower case; immutable
	file   string                // absolute path of the configuration file, "" without one; immutable
	// Renames are the rename-command lines, and renameLines their locations. Immutable.
	Renames     []command.Rename
	renameLines []string
	// Users are the user lines. Immutable.
	Users []acl.Declared
	// Sentinel selects Sentinel mode and is immutable. Statements are its sentinel lines; see Keep.
	Sentinel       bool
	Statements     []sentinel.Statement
	statementLines []string        // their locations
	named          map[string]bool // the directives that the configuration sets; immutable
	// includedSecrets has the values that included files give to secret directives, which CONFIG REWRITE must not copy. Immutable.
	includedSecrets map[string]string
	unprotected     bool // LoadOptions.Unprotected applies; immutable
	// UserLines returns the arguments of the user lines that CONFIG REWRITE writes. If it is nil,
	// the existing lines are kept. Immutable once the node serves.
	UserLines func() []string
	// Warnings are logged once the log is open. Immutable.
	Warnings []string
	// Disk holds the data files; nil selects the OS file system. Immutable once a node uses it.
	Disk disk.FS
	// Alone means that the node owns the process, and GOMAXPROCS exceeds its event loops. Immutable like Disk.
	Alone bool
	// Embedded means that the node shares the process with a host program. Immutable like Disk.
	Embedded bool

	now atomic.Pointer[Values]

	mu    sync.Mutex // one change or rewrite at a time
	hooks []*hook    // immutable once the node serves
}

// Mode returns "standalone", "cluster" or "sentinel".
func (c *Config) Mode() string {
	switch {
	case c.Sentinel:
		return "sentinel"
	case c.Now().ClusterEnabled:
		return "cluster"
	}
	return "standalone"
}

// sentinelPort is the default port in Sentinel mode.
const sentinelPort = 26379

// forSentinel applies the Sentinel defaults. Protected mode is off because other Sentinels must connect.
func (c *Config) forSentinel() *Config {
	c.Sentinel = true
	c.Change(func(v *Values) { v.Port, v.ProtectedMode = sentinelPort, false })
	return c
}

// newConfig returns the default configuration with dir as the data directory.
func newConfig(dir string) *Config {
	c := &Config{table: directives(), byName: map[string]*directive{}, named: map[string]bool{}}
	v := new(Values)
	for _, d := range c.table {
		for _, name := range []string{d.name, d.alias} {
			if name == "" {
				continue
			}
			if c.byName[name] != nil {
				panic("config: directive " + name + " entered twice")
			}
			c.byName[name] = d
		}
		d.initial(v)
	}
	v.Dir = dir
	c.now.Store(v)
	return c
}

// Path resolves name against the data directory.
func (v *Values) Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(v.Dir, name)
}

// Now returns the current values. It costs one atomic load.
func (c *Config) Now() *Values { return c.now.Load() }

// File is the absolute path of the configuration file, "" without one.
func (c *Config) File() string { return c.file }

// Change updates values without running hooks. It records run-time state, such as the effect of REPLICAOF,
// for CONFIG GET and CONFIG REWRITE.
func (c *Config) Change(f func(*Values)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := *c.Now()
	f(&v)
	c.now.Store(&v)
}

// Secret reports whether the value of the directive must not be shown.
func (c *Config) Secret(name string) bool {
	d := c.byName[strings.ToLower(name)]
	return d != nil && d.flags&secret != 0
}

// Get implements admin.Config.
func (c *Config) Get(patterns [][]byte) []admin.Param {
	v := c.Now()
	found := map[string]admin.Param{} // by name; a plain name is answered as it was spelt
	add := func(name, spelt string, d *directive) {
		if _, have := found[name]; !have {
			found[name] = admin.Param{Name: spelt, Value: d.get(v)}
		}
	}
	for _, p := range patterns {
		pattern := strings.ToLower(string(p))
		if !strings.ContainsAny(pattern, "*?[") {
			if d := c.byName[pattern]; d != nil {
				add(pattern, string(p), d)
			}
			continue
		}
		for name, d := range c.byName {
			if d.flags&(hidden|unlisted) == 0 && glob.MatchFold(pattern, name) {
				add(name, name, d)
			}
		}
	}
	params := make([]admin.Param, 0, len(found))
	for _, p := range found {
		params = append(params, p)
	}
	slices.SortFunc(params, func(a, b admin.Param) int { return strings.Compare(a.Name, b.Name) })
	return params
}

// Set implements admin.Config.
func (c *Config) Set(params []admin.Param, loading, local bool) resp.Error {
	return c.set(params, loading, local, setting{}, checkCaches)
}

// SetShared is Set for values that the cluster has already accepted. They may conflict with this node's own; see EvictionScope.
func SetShared(c *Config, params []admin.Param, loading bool) resp.Error {
	return c.set(params, loading, false, setting{shared: true}, func([]assignment) (string, error) { return "", nil })
}

// set changes the values unless check, which sees all of them, returns an error and the directive at fault.
func (c *Config) set(params []admin.Param, loading, local bool, in setting, check func([]assignment) (string, error)) resp.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.Now()
	chosen := make([]*directive, len(params))
	for i, p := range params {
		d := c.byName[strings.ToLower(p.Name)]
		switch {
		case d == nil:
			return resp.ErrUnknownConfigOption(p.Name)
		case d.flags&fixed != 0:
			return resp.ErrConfigSet(p.Name, "can't set immutable config")
		case d.flags&protected != 0 && !permitted(old.EnableProtectedConfigs, local):
			return resp.ErrConfigSet(p.Name, "can't set protected config")
		case d.flags&denyLoading != 0 && loading:
			return resp.ErrLoading
		}
		for _, before := range params[:i] {
			if strings.EqualFold(before.Name, p.Name) {
				return resp.ErrConfigSet(p.Name, "duplicate parameter")
			}
		}
		chosen[i] = d
	}
	assignments := make([]assignment, len(chosen))
	before := old
	in.cwd = old.Dir
	for i, d := range chosen {
		words := []string{params[i].Value}
		if d.flags&multi != 0 {
			words = splitValue(params[i].Value)
		}
		after := *before
		if err := d.set(&after, words, in); err != nil {
			return resp.ErrConfigSet(strings.ToLower(params[i].Name), err.Error())
		}
		after.Hz = min(max(after.Hz, 1), 500)
		deriveReplicaReads(&after)
		assignments[i], before = assignment{d, before, &after}, &after
	}
	if name, err := check(assignments); err != nil {
		return resp.ErrConfigSet(name, err.Error())
	}
	if name, err := c.publishLocked(assignments); err != nil {
		return resp.ErrConfigSet(name, err.Error())
	}
	return ""
}

// splitValue splits CONFIG SET's one word into several, at every space; there are no quotes.
func splitValue(value string) []string {
	if value == "" {
		return nil
	}
	return strings.Split(value, " ")
}

func permitted(p Permission, local bool) bool {
	return p == admin.PermitYes || p == admin.PermitLocal && local
}

// Describe lists the documented directives in table order.
func (c *Config) Describe() []Description {
	initial := newConfig("./").Now()
	out := make([]Description, 0, len(c.table))
	for _, d := range c.table {
		if d.flags&hidden != 0 {
			continue
		}
		out = append(out, Description{
			Name: d.name, Alias: d.alias, Default: d.get(initial), Doc: d.doc,
			Mutable: d.flags&mutable != 0, Protected: d.flags&protected != 0, NoEffect: d.flags&ignored != 0,
		})
	}
	return out
}

// Description is one directive as documentation shows it.
type Description struct {
	Name, Alias, Default, Doc string
	Mutable, Protected        bool
	// NoEffect: accepted for the sake of existing files; Doc says why.
	NoEffect bool
}
