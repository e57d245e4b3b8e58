package plan

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// scratchStores bounds how many commands run on copies at a time, and so their memory.
	scratchStores = 4
	// scratchKeptBytes is the size from which a scratch store is closed after use, which returns its memory at once.
	scratchKeptBytes = 1 << 20
	// beforeAnyExpiry is the time in a scratch store. The owners have already applied their own clocks.
	beforeAnyExpiry = 1
	reclaimStep     = 4096
)

// onlyStripe locks all of a scratch store.
var onlyStripe = []slot.Slot{0}

// scratch is a private keyspace with the server's commands.
type scratch struct {
	store    *store.Store
	disp     *dispatch.Dispatcher
	client   *dispatch.Local
	exec     *dispatch.Executor
	recorder recorder
	nowMs    int64
	proto    int
}

func (s *scratch) do(db int, argv ...[]byte) []byte {
	s.client.Session().Select(db)
	s.client.Session().SetProto(s.proto)
	return bytes.Clone(s.client.Do(argv, s.nowMs))
}

// empty deletes all keys.
func (s *scratch) empty() {
	if s.store.TotalKeys() == 0 {
		return
	}
	var t store.Txn
	t.BeginAll(s.store, s.nowMs)
	defer t.End()
	t.FlushAll()
	for t.Reclaim(reclaimStep) > 0 {
		continue
	}
}

type scratchPool struct {
	table       *command.Table
	databases   int
	placeholder []byte        // a value that no command computes
	free        chan *scratch // has scratchStores entries when idle; nil is one that has not been created
}

func newScratchPool(table *command.Table, databases int) *scratchPool {
	p := &scratchPool{table: table, databases: databases, placeholder: []byte(rand.Text()), free: make(chan *scratch, scratchStores)}
	for range scratchStores {
		p.free <- nil
	}
	return p
}

// use runs f on an empty scratch store and returns its reply.
func (p *scratchPool) use(f func(*scratch) []byte) []byte {
	s := <-p.free
	defer func() { p.free <- s }()
	if s == nil {
		var seed [16]byte
		_, _ = rand.Read(seed[:]) // never fails
		st, err := store.New(store.Options{
			Databases: p.databases, Stripes: 1, HashSeed: [2]uint64{binary.LittleEndian.Uint64(seed[:]), binary.LittleEndian.Uint64(seed[8:])},
		})
		if err != nil {
			return errorReply(resp.Errorf("ERR cannot create a scratch store: %v", err))
		}
		s = &scratch{store: st}
		d := dispatch.New(dispatch.Options{Table: p.table, Store: st, ACL: acl.NewList(), Events: &s.recorder, DeniedCall: s.recorder.denied})
		s.disp, s.client, s.exec = d, d.NewLocal(0, session.Internal), d.NewExecutor()
	}
	s.nowMs, s.proto = beforeAnyExpiry, resp.RESP2
	reply := f(s)
	s.disp.SetFeatureLevel(feature.Latest)
	if s.store.UsedBytes() > scratchKeptBytes {
		s.store.Close()
		s = nil
	} else {
		s.empty()
	}
	return reply
}

func (p *scratchPool) close() {
	for range scratchStores {
		if s := <-p.free; s != nil {
			s.store.Close()
		}
	}
	for range scratchStores {
		p.free <- nil
	}
}
