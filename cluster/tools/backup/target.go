package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// FailoverTimeout is how long a shard of the source or the target may be without a primary.
const FailoverTimeout = 2 * time.Minute

var ErrSlotsChanged = errors.New("its slots are migrating or have changed")

// OwnerQueries are the commands of CheckOwner, for session.Remote.Prefetch.
var OwnerQueries = [][]string{{"CLUSTER", "NODES"}, {"CLUSTER", "INFO"}}

// CheckOwner checks that a cluster node serves exactly these slots and is not migrating any.
func CheckOwner(ctx context.Context, r *session.Remote, slots *slot.Set) error {
	nodes, err := r.Nodes(ctx)
	if err != nil {
		return err
	}
	if me := session.Myself(nodes); me.Replica() {
		return errors.New("it is not a primary")
	} else if me.Slots != *slots || len(me.Migrating)+len(me.Importing) > 0 {
		return ErrSlotsChanged
	}
	info, err := r.Info(ctx, "CLUSTER", "INFO")
	if err == nil && info["cluster_state"] != "ok" {
		return errors.New("it reports that the cluster is down")
	}
	return err
}

// DeleteKeys empties a primary that has keys. mode is SYNC or ASYNC. If FLUSHALL is denied or renamed, it deletes each key.
func DeleteKeys(ctx context.Context, r *session.Remote, mode string) error {
	info, err := r.Info(ctx, "INFO", "keyspace")
	if _, keys := session.Keyspace(info); keys == 0 {
		return err
	}
	if _, err = r.Call(ctx, session.LoadTimeout, "FLUSHALL", mode); Unavailable(err) {
		w := new(writer.Writer)
		w.Add(r, new(slot.Set), session.LoadTimeout)
		err = w.Primaries[0].Delete(ctx, archive.AllDatabases, func(string) bool { return true })
		err = cmp.Or(err, w.Flush(ctx), w.Wait())
	}
	if err != nil {
		return fmt.Errorf("deleting the keys: %w", err)
	}
	return nil
}

func deleteAllKeys(ctx context.Context, c *session.Cluster) error {
	_, rs := c.Primaries()
	return session.OnAll(rs, func(_ int, r *session.Remote) error { return DeleteKeys(ctx, r, "SYNC") })
}

// ImportClients returns the ids of an import's connections in a reply to CLIENT LIST.
func ImportClients(list resp.Value) (ids []string) {
	for line := range strings.Lines(list.Text()) {
		if session.Attribute(line, "name") == ImportClientName {
			ids = append(ids, session.Attribute(line, "id"))
		}
	}
	return ids
}

// CloseImportClients closes the connections of an earlier attempt, which may still have commands in flight.
func CloseImportClients(ctx context.Context, r *session.Remote) error {
	list, err := r.Call(ctx, session.ReplyTimeout, "CLIENT", "LIST")
	if err != nil {
		return err
	}
	var commands [][]string
	for _, id := range ImportClients(list) {
		commands = append(commands, []string{"CLIENT", "KILL", "ID", id})
	}
	_, err = r.Pipeline(ctx, commands)
	return err
}

const ImportClientName = "sextant-import"
