package repl

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

// Flushed reports whether a full sync has removed the data from memory, and no complete sync, reload or
// promotion has followed. The data files are then the node's only copy, and must not be overwritten from memory.
func (e *Engine) Flushed() bool { return e.data.get().flushed }

// lineage maps each replication ID that a node's data descends from to the offset up to which the node has it.
type lineage map[string]int64

func (g lineage) has(at *rdb.Replication) bool {
	end, ok := g[at.ID]
	return ok && at.Offset <= end
}

// parseLineage returns the earlier histories in a primary's INFO replication, if its current ID is still id.
func parseLineage(info, id string) lineage {
	fields := resp.ParseInfo(info)
	g := lineage{}
	if fields["master_replid"] != id {
		return g
	}
	if end, err := strconv.ParseInt(fields["loaded_repl_offset"], 10, 64); err == nil {
		g[fields["loaded_replid"]] = end
	}
	if next, err := strconv.ParseInt(fields["second_repl_offset"], 10, 64); err == nil && next > 0 {
		g[fields["master_replid2"]] = next - 1
	}
	return g
}

// preserveFiles notifies the Storage of a full sync to offset in history id.
func (l *link) preserveFiles(id string, offset int64) {
	earlier := sync.OnceValue(func() lineage {
		info, err := l.primaryInfo()
		if err != nil {
			l.e.emit(EvLoad, "Cannot read the primary's replication history: %v", err)
		}
		return parseLineage(info, id)
	})
	l.e.storage.KeepFiles(l.e.dataPosition(), func(at *rdb.Replication) bool {
		switch {
		case at == nil:
			return false
		case at.ID == id:
			return at.Offset <= offset
		}
		return earlier().has(at)
	})
}

// dataPosition returns the position of a replica's data, or nil if it has none.
func (e *replicaSide) dataPosition() *rdb.Replication {
	h, offset := e.Stream.History()
	if !e.data.get().valid {
		return nil
	}
	return &rdb.Replication{ID: h.ID, Offset: offset}
}

const (
	// infoTimeout bounds the delay that primaryInfo adds to a full sync.
	infoTimeout  = 2 * time.Second
	maxInfoBytes = 1 << 20
)

// primaryInfo fetches INFO replication on a second connection, because the link carries the snapshot.
func (l *link) primaryInfo() (string, error) {
	conn, err := l.e.dial(l.ctx, l.host, l.port, infoTimeout)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(l.ctx, infoTimeout)
	defer cancel()
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	in := bufio.NewReader(conn)
	send := func(p []byte) error { _, err := conn.Write(p); return err }
	if err := l.introduceExtra(send, in, l.e.opts.Load()); err != nil {
		return "", err
	}
	reply, err := ask(send, in, "INFO", "replication")
	if err != nil {
		return "", err
	}
	size, err := strconv.Atoi(reply[1:])
	if reply[0] != '$' || err != nil || size < 0 || size > maxInfoBytes {
		return "", fmt.Errorf("unexpected reply to INFO: %.120q", reply)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(in, text); err != nil {
		return "", err
	}
	return string(text), nil
}

// SetAncestor records the position of data that was loaded without resuming its history. INFO reports it,
// so that a replica can tell whether a full sync from this node loses any of its writes.
func (e *Engine) SetAncestor(at *rdb.Replication) { e.data.descendsFrom(at) }

func (e *replicaSide) ancestorRows(emit func(name, value string)) {
	if at := e.data.get().ancestor; at != nil {
		emit("loaded_replid", at.ID)
		emit("loaded_repl_offset", strconv.FormatInt(at.Offset, 10))
	}
}
