//go:build integration

package oneserver

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
)

// perNode matches the fields that may differ between entry nodes. A client must not need any of them to identify the server, its role
// or its replicas.
var perNode = regexp.MustCompile(`^(` + strings.Join([]string{
	// The entry node's process and place.
	`process_id`, `tcp_port`, `server_time_usec`, `uptime_in_seconds`, `lru_clock`, `event_loops_active`, `(HELLO )?availability_zone`,
	// The position in the stream of the entry node's shard.
	`master_replid2?`, `(master|second|slave|slave_read)_repl_offset`, `repl_backlog_(histlen|first_byte_offset)`, `repl_marker_epoch`, `ROLE offset`,
	// A reader's primary is the endpoint of its entry node.
	`master_port`, `ROLE port`,
	// The entry node's counters.
	`cross_shard_\w+`, `slot_migrations?_\w+`,
	// The connection.
	`HELLO id`, `CLIENT (id|addr|laddr|fd|age|idle|qbuf|qbuf-free|rbs|rbp|tot-mem)`,
}, "|") + `)$`)

// identity returns the fields that describe the server and the connection. The other sections of INFO are the entry node's statistics.
func identity(port *proc.Node) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(port.Must("INFO", "server", "replication", "cluster", "modules", "keyspace")) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	role := port.MustReply("ROLE").Elems
	names := map[string][]string{"master": {"role", "offset", "replicas"}, "slave": {"role", "host", "port", "state", "offset"}}[role[0].Text()]
	for i, element := range role {
		fields["ROLE "+names[i]] = proc.Text(element)
	}
	hello := port.MustReply("HELLO").Elems
	for i := 0; i < len(hello); i += 2 {
		fields["HELLO "+hello[i].Text()] = proc.Text(hello[i+1])
	}
	for field := range strings.FieldsSeq(port.Must("CLIENT", "INFO")) {
		name, value, _ := strings.Cut(field, "=")
		fields["CLIENT "+name] = value
	}
	return fields
}

func testEntryNodesDescribeOneServer(t *testing.T, c *readerCluster) {
	runIDs := map[string]bool{}
	for kind, ports := range map[string]map[*proc.Node]*proc.Node{"endpoint": c.endpoints, "reader port": c.readers} {
		values := map[string]map[*proc.Node]string{}
		for _, n := range c.Nodes {
			fields := identity(ports[n])
			assert.Equal(t, strconv.Itoa(n.Port), fields["tcp_port"], "the tools find the client port by it")
			runIDs[fields["run_id"]] = true
			runIDs[n.Info("run_id")] = true
			for name, value := range fields {
				if values[name] == nil {
					values[name] = map[*proc.Node]string{}
				}
				values[name][n] = value
			}
		}
		for name, byNode := range values {
			for _, n := range c.Nodes {
				if !perNode.MatchString(name) {
					assert.Equal(t, byNode[c.Nodes[0]], byNode[n], "%s: %s", kind, name)
				}
			}
		}
		for _, n := range c.Nodes {
			for name, value := range identity(ports[n]) {
				isPosition := strings.Contains(name, "offset") || name == "repl_backlog_histlen"
				if name == "tcp_port" || name == "process_id" || isPosition {
					continue
				}
				for _, other := range c.Nodes {
					assert.NotRegexp(t, fmt.Sprintf(`\b%d\b`, other.Port), value, "%s: %s names a client port", kind, name)
				}
			}
			assert.NotRegexp(t, `port=|\d\.\d+\.\d+\.\d+:\d`, ports[n].Must("INFO", "everything"), kind)
		}
	}
	assert.Len(t, runIDs, 2+len(c.Nodes), "one run_id for each kind of port, and one for each client port")
}
