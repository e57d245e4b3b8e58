// Package follow is the replication client of the cluster tools. A Link receives a snapshot, Run follows a shard's stream across
// reconnections and failovers, and a Locator finds the new primary. The package does not know what a tool does with the data.
package follow

import (
	"context"
	"io"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/resp/client"
)

const retryInterval = 200 * time.Millisecond

// Consumer is a tool's side of Run, which calls it on one goroutine. An error from the other methods goes to Disconnected.
type Consumer interface {
	// Connect returns a new, authenticated connection to the shard's current primary. Run closes it.
	Connect(ctx context.Context) (*client.Client, error)
	// Resumed reports that the stream continues at the consumer's position.
	Resumed()
	// Reset announces a snapshot at the given position, which replaces all that the consumer has received.
	Reset(ctx context.Context, at Position) error
	// Load reads that snapshot, an RDB file.
	Load(ctx context.Context, snapshot io.Reader) error
	// Consume processes commands and sets the position's Offset to the End of each. It returns nil only once batches is closed.
	Consume(ctx context.Context, batches <-chan []replay.Command) error
	// Disconnected reports whether the attempt that has just failed made progress. An error ends Run.
	Disconnected(ctx context.Context, cause error) (progressed bool, err error)
}

// UnavailableError reports that Run made no progress for too long.
type UnavailableError struct {
	Cause error // of the last attempt's failure
}

func (e *UnavailableError) Error() string { return "the shard is unavailable: " + e.Cause.Error() }

// Run follows a shard from pos until ctx ends, the consumer gives up, or there is no progress for the length of timeout. The zero
// position starts with a snapshot. Run updates pos at each synchronization, and the consumer advances it in between, so commands
// that were received but not processed arrive again.
func Run(ctx context.Context, c Consumer, pos *Position, timeout time.Duration) error {
	for lost := time.Now(); ; {
		cause := attempt(ctx, c, pos)
		if ctx.Err() != nil {
			return cause
		}
		switch progressed, err := c.Disconnected(ctx, cause); {
		case err != nil:
			return err
		case progressed:
			lost = time.Now()
		case time.Since(lost) > timeout:
			return &UnavailableError{cause}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retryInterval):
		}
	}
}

// attempt serves one connection. It always returns an error.
func attempt(ctx context.Context, c Consumer, pos *Position) error {
	conn, err := c.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	link, err := openStream(ctx, conn)
	if err != nil {
		return err
	}
	at, full, err := link.psync(ctx, *pos)
	if err != nil {
		return err
	}
	if full {
		if err := c.Reset(ctx, at); err != nil {
			return err
		}
		*pos = Position{Offset: at.Offset} // a partial snapshot cannot be resumed
		if err := link.ReceiveSnapshot(ctx, func(body io.Reader) error { return load(ctx, c, body) }); err != nil {
			return err
		}
	}
	*pos = at
	if !full {
		c.Resumed()
	}
	return link.stream(ctx, at.Offset, c)
}

func load(ctx context.Context, c Consumer, body io.Reader) error {
	if err := c.Load(ctx, body); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, body) // the end marker
	return err
}
