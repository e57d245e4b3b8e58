package config

import (
	"strings"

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

// needs states the feature level of the first release that knows the directive.
func (d *directive) needs(level feature.Level) *directive { return d.valueNeeds("", level) }

// valueNeeds states the feature level of the first release that accepts one value of an older directive.
func (d *directive) valueNeeds(value string, level feature.Level) *directive {
	d.level = level
	d.levelValue = value
	return d
}

func allNeed(level feature.Level, all []*directive) []*directive {
	for _, d := range all {
		d.needs(level)
	}
	return all
}

// Level returns the feature level that a cluster needs to share the current value of a directive, given by its main name.
func (c *Config) Level(name string) feature.Level {
	d := c.byName[name]
	if d.levelValue != "" && d.levelValue != c.Value(name) {
		return 0
	}
	return d.level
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

// Value returns a directive's value in a form that CONFIG SET restores, or "" for an unknown name.
func (c *Config) Value(name string) string {
	d, v := c.byName[name], c.Now()
	if d == nil {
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
