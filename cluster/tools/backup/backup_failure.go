package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// explainUnreachable adds to err why the primaries that own slots did not answer.
func explainUnreachable(c *session.Cluster, err error) error {
	for i := range c.Seen {
		seen := &c.Seen[i]
		if n := manage.Find(c.Nodes, seen.Want); seen.Err != "" && !n.Slots.Empty() {
			err = fmt.Errorf("%w; %s: %s", err, seen.Addr, seen.Err)
		}
	}
	return err
}

// explainFailure returns why the snapshot of shard i was not stored. A node ends a failed snapshot by closing the connection, so the
// reason has to come from its INFO.
func (s *snapshot) explainFailure(ctx context.Context, i int, err error) error {
	sender := s.senders[i]
	if _, local := errors.AsType[*fs.PathError](err); local {
		return fmt.Errorf("storing the snapshot of %s: %w", sender.Addr, err)
	}
	sender.Disconnect() // the node may have restarted
	after, infoErr := sender.Info(ctx, "INFO", "everything")
	return fmt.Errorf("copying the snapshot of %s: %s", sender.Addr, syncFailure(s.before[i], after, infoErr, err))
}

// syncFailure names the cause of a broken full sync from the sender's INFO before and after it.
func syncFailure(before, after session.Vitals, infoErr, err error) string {
	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case session.IsLoading(infoErr):
		return "the node is loading its data set"
	case infoErr != nil:
		return "the node no longer answers: " + session.Explain(infoErr)
	case after["run_id"] != before["run_id"]:
		return "the node has restarted"
	case after["role"] != before["role"]:
		return "its shard has failed over"
	case after["repl_sync_errors"] != before["repl_sync_errors"]:
		return "the node ended it: " + after["repl_last_sync_error"]
	case after["client_output_buffer_limit_disconnections"] != before["client_output_buffer_limit_disconnections"]:
		return "the node closed a connection at its client-output-buffer-limit"
	case after["rdb_last_bgsave_status"] == "err":
		return "the node could not write the snapshot to its disk; see its log"
	case timeout != nil && timeout.Timeout():
		return fmt.Sprintf("no data arrived for %v, although the node answers", follow.StallTimeout)
	}
	return fmt.Sprintf("the connection ended (%v), and the node is running and reports no failure", err)
}
