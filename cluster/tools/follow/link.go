package follow

import (
	"cmp"
	"context"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
)

const (
	// StallTimeout bounds the wait for the next bytes of a snapshot or a stream.
	StallTimeout     = time.Minute
	handshakeTimeout = 20 * time.Second
	ackInterval      = 200 * time.Millisecond
	// readAhead is the number of socket reads that may be parsed but not yet applied.
	readAhead = 16
)

// Position is a point in a replication stream.
type Position struct {
	History string // the replication id; "" without a complete snapshot
	Offset  int64
}

// Link is one replication connection. A method closes the connection if its context ends; otherwise the caller does.
type Link struct{ conn *client.Client }

// OpenSnapshot prepares a connection to receive one snapshot and no stream. With diskless, the server may skip its RDB file.
// Without it, Valkey can send only that file, and refuses a client that does not announce the file's codec.
func OpenSnapshot(ctx context.Context, conn *client.Client, diskless bool) (Link, error) {
	argv := []string{"REPLCONF", "rdb-only", "1"}
	if diskless {
		argv = append(argv, "capa", "eof")
	} else {
		argv = append(argv, "capa", "lz4", "capa", "zstd")
	}
	return open(ctx, conn, argv)
}

func openStream(ctx context.Context, conn *client.Client) (Link, error) {
	// Valkey chooses the snapshot's format by the replica's version. Redis rejects the option.
	l, err := open(ctx, conn, []string{"REPLCONF", "capa", "eof", "capa", "psync2"}, []string{"REPLCONF", "version", rdb.ReadsValkey})
	conn.SetIOTimeout(StallTimeout)
	return l, err
}

func open(ctx context.Context, conn *client.Client, required []string, optional ...[]string) (Link, error) {
	l := Link{conn}
	defer l.closeOnCancel(ctx)()
	conn.SetIOTimeout(handshakeTimeout)
	replies, err := conn.Pipeline(append([][]string{required}, optional...))
	if err != nil {
		return l, cmp.Or(ctx.Err(), err)
	}
	return l, replies[0].Err()
}

func (l Link) closeOnCancel(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = l.conn.Close() })
}

// StartSnapshot requests a snapshot and returns its position. A refusal is a resp.Error.
func (l Link) StartSnapshot(ctx context.Context) (Position, error) {
	at, _, err := l.psync(ctx, Position{})
	return at, err
}

// psync requests the stream after from, and returns where it starts. With full, a snapshot precedes it.
func (l Link) psync(ctx context.Context, from Position) (at Position, full bool, err error) {
	defer l.closeOnCancel(ctx)()
	history, next := "?", "-1"
	if from.History != "" {
		history, next = from.History, strconv.FormatInt(from.Offset+1, 10)
	}
	err = cmp.Or(l.conn.Send("PSYNC", history, next), l.conn.Flush())
	var reply []string
	for err == nil && len(reply) == 0 { // empty lines are keepalives
		var line []byte
		line, err = l.conn.ReceiveLine()
		reply = strings.Fields(string(line))
	}
	switch {
	case err != nil:
		return at, false, cmp.Or(ctx.Err(), err)
	case reply[0] == "+CONTINUE" && len(reply) == 2 && from.History != "":
		return Position{reply[1], from.Offset}, false, nil
	case reply[0] == "+FULLRESYNC" && len(reply) == 3:
		offset, err := strconv.ParseInt(reply[2], 10, 64)
		return Position{reply[1], offset}, true, err
	}
	return at, false, resp.Error(strings.TrimPrefix(strings.Join(reply, " "), "-"))
}

// ReceiveSnapshot passes the RDB file that the server has announced to read.
func (l Link) ReceiveSnapshot(ctx context.Context, read func(io.Reader) error) error {
	defer l.closeOnCancel(ctx)()
	l.conn.SetIOTimeout(StallTimeout)
	_, body, err := l.conn.ReceiveBulk(nil)
	if err != nil {
		return err
	}
	return read(body)
}

// stream passes the commands after offset to the consumer. It closes the connection, and always returns an error.
func (l Link) stream(ctx context.Context, offset int64, c Consumer) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	linked, unlink := context.WithCancelCause(ctx)
	defer unlink(nil)
	l.closeOnCancel(linked)
	batches := make(chan []replay.Command, readAhead)
	workers.Go(func() { l.acknowledge(linked) })
	workers.Go(func() {
		defer close(batches)
		unlink(replay.Read(l.conn.Stream(), offset, func(batch []replay.Command) error {
			select {
			case batches <- batch:
				return nil
			case <-linked.Done():
				return linked.Err()
			}
		}))
	})
	if err := c.Consume(ctx, batches); err != nil {
		return err
	}
	return context.Cause(linked)
}

// acknowledge keeps the link alive. It reports offset 0, so that the primary's WAIT never counts a tool as a copy of a write.
func (l Link) acknowledge(ctx context.Context) {
	for cmp.Or(l.conn.Send("REPLCONF", "ACK", "0"), l.conn.Flush()) == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ackInterval):
		}
	}
}
