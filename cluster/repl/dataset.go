package repl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
	"github.com/sextantdb/sextant/store/value"
)

// WriteRDB writes what in delivers of snap to w. at is the place in the stream.
type WriteRDB func(ctx context.Context, w io.Writer, snap *snapshot.Snapshot, in *snapshot.Stream, at rdb.Replication, req SaveRequest) error

// SaveFrom makes Deps.Save of a snapshot source and a way to write RDB. It waits while another
// snapshot is being read.
func SaveFrom(src *snapshot.Source, o snapshot.Options, now func() int64, write WriteRDB) func(context.Context, io.Writer, SaveRequest) error {
	return func(ctx context.Context, w io.Writer, req SaveRequest) error {
		var at rdb.Replication
		var snap *snapshot.Snapshot
		for snap == nil {
			release := req.Quiesce()
			got, err := src.Begin(snapshot.ForSync, now(), o, func(*store.Txn) { at = req.Cut() })
			release()
			var busy *snapshot.BusyError
			switch {
			case err == nil:
				snap = got
			case errors.As(err, &busy):
				select {
				case <-src.Idle():
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			default:
				return fmt.Errorf("taking a snapshot: %w", err)
			}
		}
		err := withSpill(ctx, w, snap, req, func(w io.Writer) error {
			return <-snapshot.Go(!o.Lockstep, func() error {
				return snap.Read(ctx, true, func(in *snapshot.Stream) error { return write(ctx, w, snap, in, at, req) })
			})
		})
		if err == nil && req.Whole != nil {
			err = req.Whole()
		}
		return err
	}
}

// withSpill runs save, through a spill if req has one, and returns when w has received the output.
func withSpill(ctx context.Context, w io.Writer, snap *snapshot.Snapshot, req SaveRequest, save func(io.Writer) error) error {
	if req.spill == nil {
		return save(w)
	}
	o, ok := req.spill()
	if !ok {
		return save(w)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	o.pressure, o.spilled = snap.Pressure, snap.CountSpilled
	s := startSpill(ctx, w, o)
	err := save(s)
	if err != nil {
		cancel(err)
	}
	return cmp.Or(err, s.finish())
}

// StoreTarget makes Deps.Target of a store: a store with a shadow can take a full sync beside
// the old data and exchange the two at the end in one critical section. Functions may be nil
// where that is said.
type StoreTarget struct {
	Store *store.Store
	Now   func() int64 // any goroutine may call it
	// Room reports whether there is memory for that many bytes more. nil: there always is.
	Room func(bytes int64) bool
	// Policy says which access clocks of the file are used. nil: none.
	Policy func() store.Policy
	// Limits say which collections stay compact. nil: Redis' defaults.
	Limits func() value.Limits
	// Libraries replaces the function libraries; called with every stripe held, and may not fail
	// for code it took before. nil: a full sync that has some is refused.
	Libraries func(code [][]byte) error
	// Migration replaces the slot migration state; record is nil if the sync has none. Called with every stripe held. May be nil.
	Migration func(record []byte) error
	// Loading is told before a load begins, or the old data goes for it, and when that load has ended: clients are to be
	// kept away in between as LoadHow says. nil: nobody keeps them away.
	Loading func(how LoadHow, on bool)
	// Replaced is told after a full sync has taken the place of the old data. nil: nobody.
	Replaced func()
	// Pace makes the function that is called after every key of one load, with no stripe held. nil: none.
	Pace func() func()
}

// reclaimBudget bounds one step of freeing the replaced data.
const reclaimBudget = 1 << 12

// Reading implements Target.
func (t StoreTarget) Reading() rdb.ReaderOptions {
	o := rdb.ReaderOptions{Databases: t.Store.Databases(), Pool: t.Store.ObjectPool()}
	if t.Limits != nil {
		o.Limits = t.Limits()
	}
	return o
}

// CanShadow implements Target.
func (t StoreTarget) CanShadow(bytes int64) bool {
	return t.Store.HasShadow() && (t.Room == nil || t.Room(bytes))
}

// Empty implements Target.
func (t StoreTarget) Empty() bool {
	for db := range t.Store.Databases() {
		if t.Store.DBSize(db) > 0 {
			return false
		}
	}
	return true
}

// Begin implements Target.
func (t StoreTarget) Begin(how LoadHow) (Dataset, error) {
	if how != LoadInPlace && !t.Store.HasShadow() {
		return nil, errors.New("the store has no staging keyspace to load into")
	}
	d := &storeDataset{t: t, how: how, keys: persist.NewInserters(t.Store, persist.InsertOptions{
		Now: t.Now, LFU: t.Policy != nil && t.Policy().LFU(), Shadow: how != LoadInPlace,
	})}
	if t.Pace != nil {
		d.pace = t.Pace()
	}
	if t.Loading != nil {
		t.Loading(how, true)
	}
	d.flush()
	d.reclaim() // the new data needs the room
	return d, nil
}

// storeDataset is a data set being loaded, in the shadow or in place.
type storeDataset struct {
	t    StoreTarget
	how  LoadHow
	pace func() // nil: none
	keys *persist.Inserters
	txn  store.Txn
	libs [][]byte

	migration []byte
}

// flush empties where the data goes. What was there is freed by housekeeping: whoever changes
// the node's role may be waiting for us.
func (d *storeDataset) flush() {
	d.txn.BeginAll(d.t.Store, d.t.Now())
	if d.how == LoadInPlace {
		d.txn.FlushAll()
	} else {
		d.txn.FlushShadow()
	}
	d.txn.End()
}

// ended lets clients back in.
func (d *storeDataset) ended() {
	if d.t.Loading != nil {
		d.t.Loading(d.how, false)
	}
}

// reclaim frees detached tables a stripe at a time, so that clients get in between.
func (d *storeDataset) reclaim() {
	for st := range d.t.Store.Stripes() {
		for left := int64(1); left > 0; {
			d.txn.BeginStripe(d.t.Store, d.t.Now(), st)
			left = d.txn.Reclaim(reclaimBudget)
			d.txn.End()
		}
	}
}

// Put implements Dataset.
func (d *storeDataset) Put(rec *rdb.Record) error { return cmp.Or(d.queue(rec), d.keys.Wait()) }

// fill calls read with a function that is like ds.Put, but may store the keys in parallel. It returns when they are stored.
func fill(ds Dataset, read func(put func(*rdb.Record) error) error) error {
	d, ok := ds.(*storeDataset)
	if !ok {
		return read(ds.Put)
	}
	err := read(d.queue)
	return cmp.Or(d.keys.Wait(), err) // a duplicate key is earlier in the file than the reader's error
}

// queue is Put, except that a key may be stored later.
func (d *storeDataset) queue(rec *rdb.Record) error {
	switch rec.Kind {
	case rdb.KindFunction:
		if d.t.Libraries == nil {
			return errors.New("the data has function libraries, which are not supported")
		}
		d.libs = append(d.libs, append([]byte(nil), rec.Text...))
		return nil
	case rdb.KindAux:
		d.migration = append([]byte(nil), rec.Text...)
		return nil
	case rdb.KindKey:
	default:
		return nil
	}
	if d.pace != nil {
		defer d.pace()
	}
	if d.t.Policy == nil {
		rec.Usage = rdb.UsageNone
	}
	return d.keys.Add(rec)
}

// Install implements Dataset.
func (d *storeDataset) Install(at func()) error {
	d.txn.BeginAll(d.t.Store, d.t.Now())
	if d.t.Libraries != nil {
		if err := d.t.Libraries(d.libs); err != nil {
			d.txn.End()
			return fmt.Errorf("loading function libraries: %w", err)
		}
	}
	if d.t.Migration != nil {
		if err := d.t.Migration(d.migration); err != nil {
			d.txn.End()
			return err
		}
	}
	if d.how != LoadInPlace {
		d.txn.InstallShadow()
	}
	at()
	d.txn.End()
	d.ended()
	if d.t.Replaced != nil {
		d.t.Replaced()
	}
	return nil
}

// Discard implements Dataset.
func (d *storeDataset) Discard() {
	d.flush()
	d.ended()
}
