package endpoint

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/stat"
)

// Register adds the endpoint's fields to a section of INFO.
func (e *Endpoint) Register(s *stat.Section, inbound *dispatch.Stats) {
	st := &e.Stats
	s.Int("endpoint_clients", "clients of this node's endpoint", stat.Gauge, st.Clients.Load)
	s.Int("endpoint_reader_clients", "clients of this node's reader port, which endpoint_clients includes", stat.Gauge, st.Readers.Load)
	var local, replica, primary []*stat.Counter
	for _, l := range e.loops {
		local, replica, primary = append(local, &l.reads.local), append(replica, &l.reads.replica), append(primary, &l.reads.primary)
	}
	s.Counted("endpoint_reader_local_reads", "reads of the reader port that this node served from its own data", local...)
	s.Counted("endpoint_reader_replica_reads", "reads of the reader port that a replica on another node served", replica...)
	s.Counted("endpoint_reader_primary_reads", "reads of the reader port that a primary on another node served", primary...)
	s.Int("endpoint_links", "connections over which this node forwards requests", stat.Gauge, st.Links.Load)
	s.Int("endpoint_inbound_links", "connections over which endpoints forward requests to this node", stat.Gauge, inbound.Links.Load)
	s.Counted("endpoint_forwarded", "requests sent over a link, including retries", &st.Forwarded)
	s.Counted("endpoint_retries", "attempts repeated because of a failover, a migration or a lost link", &st.Retried)
	s.Counted("endpoint_read_conflicts", "reads on several shards that were repeated because a slot changed, was held or was unavailable", &st.ReadConflicts)
	s.Counted("endpoint_order_wait_usec", "time for which pipelines waited for one shard before they sent a request to another, summed over clients",
		&st.OrderWait)
	s.Counted("endpoint_timeouts", "requests that failed after cluster-endpoint-retry-timeout", &st.TimedOut)
	s.Counted("endpoint_closed_in_doubt", "clients disconnected because the outcome of a write was unknown", &st.InDoubt)
	s.Counted("endpoint_dropped_clients", "clients whose waiting requests were dropped because they left during an outage", &st.Dropped)
	s.Counted("endpoint_closed_subscribers", "subscribers disconnected because they may have missed a message", &st.DroppedSubscribers)
	s.Counted("endpoint_multislot_units", "commands, transactions and scripts that used several slots of the only shard",
		&st.MultiSlot, &inbound.MultiSlotScripts)
}

// standaloneFields are the fields of INFO that differ for an endpoint client.
var standaloneFields = map[string]string{
	"redis_mode": "standalone", "server_mode": "standalone", "cluster_enabled": "0", "role": "master", "loading": "0", "async_loading": "0",
}

// hiddenField matches the fields that only a replica has, and those that list client ports. Some clients connect to the replicas
// in such a list, and would reach a cluster node.
var hiddenField = regexp.MustCompile(`^(master_(host|port|link_|last_io_|sync_)|slave_(read_|repl_|priority)|replica_announced|loading_|slave\d|listener\d)`)

// StandaloneInfo rewrites the text of INFO to that of a standalone primary.
func (e *Endpoint) StandaloneInfo(info []byte) []byte {
	out := make([]byte, 0, len(info))
	for line := range bytes.Lines(info) {
		name, _, _ := strings.Cut(string(line), ":")
		switch value, differs := standaloneFields[name]; {
		case differs:
			out = append(out, name+":"+value+"\r\n"...)
		case name == "connected_slaves":
			out = fmt.Appendf(out, "connected_slaves:%d\r\n", fewestReplicas(e.deps.View()))
		case name == "run_id":
			out = append(out, e.runIDLine("endpoint")...)
		case !hiddenField.MatchString(name):
			out = append(out, line...)
		}
	}
	return out
}

// fewestReplicas returns the lowest number of replicas that are not marked as failed, among the shards with slots. Libraries pass
// connected_slaves to WAIT, so every shard must be able to reach the number, and they skip WAIT if it is 0.
func fewestReplicas(v *topology.View) int {
	replicas := map[bus.ShardID]int{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Role == topology.RoleReplica && n.Health != topology.Failed && !n.Handshake && !n.Witness {
			replicas[n.Shard]++
		}
	}
	var counts []int
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.SlotCount > 0 {
			counts = append(counts, replicas[n.Shard])
		}
	}
	if len(counts) == 0 {
		return 0
	}
	return slices.Min(counts)
}

// runIDLine returns the run_id that all nodes of the cluster report on one kind of port. Behind a load balancer, a client may refuse
// connections that report different ones.
func (e *Endpoint) runIDLine(port string) string {
	sum := sha256.Sum256([]byte(port + " " + e.deps.View().Cluster.String()))
	return fmt.Sprintf("run_id:%x\r\n", sum[:20])
}

// readerLines matches the fields of INFO that differ on the reader port.
var readerLines = regexp.MustCompile(`(?m)^(role|run_id|connected_slaves):.*\n`)

var offsetLine = regexp.MustCompile(`(?m)^master_repl_offset:(\d+)`)

// PresentInfo turns the text of StandaloneInfo into that of a replica with a working link if the client is on the reader port.
func (c *Client) PresentInfo(info string) string {
	if !c.IsReader() {
		return info
	}
	offset := "0"
	if match := offsetLine.FindStringSubmatch(info); match != nil {
		offset = match[1]
	}
	return readerLines.ReplaceAllStringFunc(info, func(line string) string {
		if strings.HasPrefix(line, "run_id:") {
			return c.loop.e.runIDLine("reader")
		}
		if strings.HasPrefix(line, "connected_slaves:") {
			return "connected_slaves:0\r\n"
		}
		return fmt.Sprintf("role:slave\r\nmaster_host:%s\r\nmaster_port:%d\r\nmaster_link_status:up\r\nmaster_last_io_seconds_ago:0\r\n"+
			"master_sync_in_progress:0\r\nslave_read_repl_offset:%[3]s\r\nslave_repl_offset:%[3]s\r\nslave_priority:0\r\nslave_read_only:1\r\n",
			c.primary.Addr(), c.primary.Port(), offset)
	})
}
