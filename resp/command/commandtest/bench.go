// Package commandtest runs commands of a table over a real store without a server: what the
// tests of the command families stand on. Only tests may import it. Calls go through the real
// dispatcher, so locking, propagation and events are those of a server.
//
// A Bench has two sides, one that speaks RESP2 and one that speaks RESP3, with a store each.
// Every call runs on both. The sides must agree in everything but the form of the reply, and
// each reply must fit the entry's schema.
//
// Scripts in testdata, see Scripts, are the usual way to write the tests of a family.
package commandtest

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

// Bench is a table over two stores. One goroutine uses it.
type Bench struct {
	Table *command.Table
	// Now is the time of the calls that follow, in Unix ms.
	Now int64

	t      testing.TB
	stores [2]*store.Store // of the RESP2 and the RESP3 side
	nextID int64

	// succeeded are the full names of entries that answered something else than an error.
	// Nil: nobody asks.
	succeeded map[string]bool
}

// Epoch is where a Bench's clock begins: 2023-11-14, a round number of ms.
const Epoch = 1_700_000_000_000

// New makes a bench over the given families. It is closed with the test.
func New(t testing.TB, families ...[]command.Command) *Bench {
	b := &Bench{Now: Epoch, t: t}
	var err error
	b.Table, err = command.New(nil, b.instrument(slices.Concat(families...)))
	require.NoError(t, err)
	for i := range b.stores {
		// The same seeds on both sides: random choices must agree.
		b.stores[i], err = store.New(store.Options{PoolObjects: true, HashSeed: [2]uint64{1, 2}, RandSeed: 3, Stripes: 8})
		require.NoError(t, err)
		t.Cleanup(b.stores[i].Close)
		_, timed := t.(*testing.B)
		b.stores[i].ObjectPool().Poison = !timed // a command that reads a freed block then gives a wrong reply
	}
	return b
}

// Again empties the bench for another test, which is t: making stores takes longer than most calls.
func (b *Bench) Again(t testing.TB) {
	b.t, b.Now = t, Epoch
	for _, s := range b.stores {
		var txn store.Txn
		txn.BeginAll(s, b.Now)
		txn.FlushAll()
		txn.End()
	}
}

// Client is a client of a bench, with a session on each side.
type Client struct {
	bench *Bench
	sides [2]*Side
}

// Client makes a client whose sessions have the flags f. A client with session.Primary or
// session.InReplay sees expired keys as they are, as the replication stream does.
func (b *Bench) Client(f session.Flags) *Client {
	b.nextID++
	c := &Client{bench: b}
	for i := range c.sides {
		c.sides[i] = newSide(newBackend(b, b.stores[i]), b.nextID, f, resp.RESP2+i)
	}
	return c
}

// Result is what a call did.
type Result struct {
	Reply  resp.Value // as a RESP2 client sees it
	Reply3 resp.Value // as a RESP3 client sees it
	// NullArray says that the RESP2 reply was the null array, which Reply cannot tell from a
	// null string.
	NullArray bool
	Effects   []Effect // what the call sends to the append only file and the replicas
	Events    []Event  // the keyspace events it published, all classes
}

// Effect is one command of the replication stream.
type Effect struct {
	DB   int
	Argv []string
}

// Event is one keyspace event.
type Event struct {
	Class command.EventClass
	Name  string
	DB    int
	Key   string
}

// Do runs one call.
func (c *Client) Do(args ...string) Result {
	c.bench.t.Helper()
	t := c.bench.t
	argv := make([][]byte, len(args))
	for i, a := range args {
		argv[i] = []byte(a)
	}
	var values [2]resp.Value
	var raw [2][]byte
	for i, s := range c.sides {
		raw[i] = s.do(slices.Clone(argv), c.bench.Now, true) // a command may take secrets out of its words
		in := resp.NewReader(bytes.NewReader(raw[i]), resp.ReadLimits{})
		var err error
		values[i], err = in.ReadValue()
		require.NoError(t, err, "%q answered %q", args, raw[i])
		require.Zero(t, in.Buffered(), "%q answered more than one reply: %q", args, raw[i])
		if cmd := s.backend.ran; cmd != nil {
			require.NoError(t, cmd.Schema().Check(values[i], s.client.Session().Proto()), "%q", args) // HELLO and RESET change it
			if c.bench.succeeded != nil && values[i].Err() == nil {
				c.bench.succeeded[cmd.FullName()] = true
			}
		}
	}
	two, three := c.sides[0].backend, c.sides[1].backend
	require.Equal(t, two.effects, three.effects, "the two sides of %q propagate differently", args)
	require.Equal(t, two.events, three.events, "the two sides of %q publish differently", args)
	return Result{values[0], values[1], bytes.Equal(raw[0], []byte("*-1\r\n")), two.effects, two.events}
}

// Close ends the client: its watches are given back.
func (c *Client) Close() {
	for _, s := range c.sides {
		s.client.Close()
	}
}

// Session is the client's session on the RESP2 side.
func (c *Client) Session() *session.Session { return c.sides[0].client.Session() }

// Side is the RESP2 side of the client, for measuring.
func (c *Client) Side() *Side { return c.sides[0] }

// Watched is how many keys the RESP2 side's store has under WATCH.
func (b *Bench) Watched() int {
	var t store.Txn
	t.BeginAll(b.stores[0], b.Now)
	defer t.End()
	return t.MemStats().Watched
}

// SetEviction sets the maxmemory-policy of both sides, with Redis' default factors.
func (b *Bench) SetEviction(p store.Policy) {
	for _, s := range b.stores {
		s.SetEviction(p, 10, 1)
	}
}
