//go:build integration

package parity

import "slices"

// differences are the faults that a client may get from Sextant although it did not get them from the reference.
var differences = []struct {
	reason  string
	applies func(m *mix, a *actor, f fault) bool
}{
	{
		"a full node that cannot evict refuses new data; which write it refuses depends on timing and on the size of its structures",
		func(m *mix, _ *actor, f fault) bool {
			return m.full && m.policy == "noeviction" && f.kind == refused && (f.code == "OOM" || f.code == "EXECABORT") &&
				slices.Contains([]string{"SET", "MSET", "HSET", "HINCRBY", "RPUSH", "EVAL", "EXEC"}, f.command)
		},
	},
	{
		"beyond a quarter of maxmemory, a client that holds or asks for megabytes waits, whereas Redis empties the cache for it",
		func(m *mix, a *actor, f fault) bool { return m.overcommitted() && a.holds >= mb && f.kind == waited },
	},
	{
		"beyond that quarter, the node disconnects a client that holds megabytes and has stopped, if it can repeat its request",
		func(m *mix, a *actor, f fault) bool {
			return m.overcommitted() && a.holds >= mb && a.host.pause > 0 && a.repeatable && f.kind == disconnected
		},
	},
}

// deliberate returns the reason why a may get f, or "".
func deliberate(m *mix, a *actor, f fault) string {
	for _, d := range differences {
		if d.applies(m, a, f) {
			return d.reason
		}
	}
	return ""
}

// overcommitted reports whether the clients can need more working memory than a quarter of maxmemory.
func (m *mix) overcommitted() bool {
	demand := 0
	for _, a := range m.actors {
		demand += a.holds + a.holds/4 // buffers are larger than their contents
	}
	return m.maxmemory > 0 && demand > m.maxmemory/4
}
