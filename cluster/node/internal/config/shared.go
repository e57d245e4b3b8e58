package config

import (
	"strings"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/feature"
)

// nodeSpecific lists the directives that describe one node: its addresses, files, placement and process. A trailing * matches any
// suffix.
var nodeSpecific = []string{
	"availability-zone", "bind", "bind-source-addr", "cluster-announce-*", "cluster-name",
	"cluster-replica-no-failover", "cluster-seeds", "dbfilename", "dir", "http-*", "huge-pages", "oom-score-adj*", "port",
	"proc-title-template", "replica-announce*", "replica-priority", "tls-*",
}

// sharedFrom sets the feature level that sharing d needs.
func sharedFrom(level feature.Level, d *directive) *directive {
	d.level = level
	return d
}

// RefuseSharing returns the error for sharing a directive, given by its main name, in a cluster of the given feature level, or "".
func (c *Config) RefuseSharing(name string, cluster feature.Level) resp.Error {
	if cluster < c.byName[name].level {
		return resp.ErrConfigSet(name, "sharing this setting needs a release after "+feature.OldestPeer+" on every node")
	}
	return ""
}

func matchesDirective(pattern, name string) bool {
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return name == prefix || wildcard && strings.HasPrefix(name, prefix)
}

// Shared reports whether CONFIG SET on the cluster endpoint changes a directive on all nodes, and returns its main name.
func (c *Config) Shared(name string) (canonical string, ok bool) {
	d := c.byName[strings.ToLower(name)]
	if d == nil || d.flags&(fixed|protected) != 0 {
		return "", false
	}
	for _, pattern := range nodeSpecific {
		if matchesDirective(pattern, d.name) {
			return "", false
		}
	}
	return d.name, true
}

// Value returns a directive's value in a form that SetShared restores. It returns "" for an unknown name, and for a derived default.
func (c *Config) Value(name string) string {
	d, v := c.byName[name], c.Now()
	if d == nil || d.explicit != nil && !*d.explicit(v) {
		return ""
	}
	value := d.get(v)
	if d.name == "notify-keyspace-events" && strings.HasPrefix(value, "A") { // CONFIG GET omits n beside A
		value += formatEvents(v.NotifyKeyspaceEvents & command.EventNew)
	}
	return value
}

// Scratch returns a copy without watchers, on which a change can be tried.
func (c *Config) Scratch() *Config {
	scratch := &Config{table: c.table, byName: c.byName}
	scratch.now.Store(c.Now())
	return scratch
}
