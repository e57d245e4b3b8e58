package dispatch

import (
	"sync"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

const (
	parallelMinCommands = 256       // fewer do not pay for starting goroutines; also the size of a planning step
	parallelMinBytes    = 8 << 10   // shorter input is not examined
	parallelMaxBytes    = 256 << 10 // bounds how long readers wait
	lanesPerApplier     = 4         // spare lanes even out the load when a goroutine starts late
)

// parallel is the state of Applier.ApplyParallel.
type parallel struct {
	appliers []*laneApplier // one per event loop; their transactions borrow the stripes of txn
	lanes    *lanes         // a stripe belongs to one lane, which keeps the writes of each key in order

	// Owned by the caller of ApplyParallel.
	txn     store.Txn
	args    [][]byte // backing array of the lanes' commands
	open    []laneCommand
	markers [][][]byte // MULTI and EXEC of each transaction; a pair must not be split between goroutines
}

// laneApplier is the state of one goroutine.
type laneApplier struct {
	*Applier
	failures []failure
}

type laneCommand struct {
	lane int
	argv [][]byte
}

type failure struct {
	argv [][]byte
	err  error
}

// ApplyParallel applies a run of complete commands and transactions from the start of stream on one goroutine per event loop,
// and returns its length in bytes. It holds every stripe meanwhile, so readers see only prefixes of the stream. All applied
// commands are Lasting. It returns 0 if the run is short, or if a client could observe the order of execution.
func (a *Applier) ApplyParallel(stream []byte, failed func(argv [][]byte, err error)) int {
	d := a.w.d
	if len(d.workers) == 1 || len(stream) < parallelMinBytes || a.c.sess.Any(session.Multi) ||
		d.feed.Active() || d.events.Wants() != 0 || d.scripts.Running() > 0 || d.store.NotesTouched() {
		return 0
	}
	if a.parallel == nil {
		a.parallel = newParallel(d)
	}
	p := a.parallel
	defer p.reset()
	size := p.run(a, stream[:min(len(stream), parallelMaxBytes)])
	for _, helper := range p.appliers {
		for _, f := range helper.failures {
			failed(f.argv, f.err)
		}
		helper.failures = nil
	}
	return size
}

func newParallel(d *Dispatcher) *parallel {
	p := &parallel{lanes: newLanes(lanesPerApplier * len(d.workers))}
	for i := range d.workers {
		a := d.NewApplier(session.Primary)
		a.w.index, a.w.warmer.Borrowed = i, true
		a.w.txn.Borrow()
		p.appliers = append(p.appliers, &laneApplier{Applier: a})
	}
	return p
}

func (p *parallel) reset() {
	p.lanes.reset()
	clear(p.args) // these slices would keep the caller's buffer alive
	clear(p.open[:cap(p.open)])
	clear(p.markers)
	p.args, p.open, p.markers = p.args[:0], p.open[:0], p.markers[:0]
}

// plan distributes at least parallelMinCommands commands over the lanes and returns their length in bytes. more is false if it
// stopped earlier, at a unit that is incomplete or cannot run in a lane.
func (p *parallel) plan(w *worker, stream []byte) (size int, more bool) {
	var multi [][]byte
	for at, commands := 0, 0; commands < parallelMinCommands; {
		args, n := resp.Whole(stream[at:], p.args, resp.Limits{})
		if n == 0 {
			return size, false
		}
		argv := args[len(p.args):len(args):len(args)]
		p.args, at = args, at+n
		switch stripe, ok := w.soleStripe(argv); {
		case ok:
			p.open = append(p.open, laneCommand{stripe % len(p.lanes.all), argv})
		case len(argv) == 1 && multi == nil && command.Is(argv[0], "MULTI"):
			multi = argv
		case len(argv) == 1 && len(p.open) > 0 && command.Is(argv[0], "EXEC"):
			// The whole run is atomic. An empty transaction keeps the command statistics right.
			p.markers, multi = append(p.markers, multi, argv), nil
		default:
			return size, false
		}
		if multi == nil {
			for _, c := range p.open {
				l := &p.lanes.all[c.lane]
				l.planned = append(l.planned, c.argv)
			}
			size, commands, p.open = at, commands+len(p.open), p.open[:0]
		}
	}
	return size, true
}

// soleStripe returns the stripe of a plain write whose keys all lie in one.
func (w *worker) soleStripe(argv [][]byte) (stripe int, ok bool) {
	const special = command.WholeDB | command.RunsScript | command.Blocking | command.HandsOver | command.Unlocked
	cmd, refusal := w.finder.Find(argv)
	if refusal != "" || cmd.FlagsOf(argv)&(special|command.Write) != command.Write {
		return 0, false
	}
	if cmd.Linked != nil && w.d.router == nil { // a linked key may be in another lane
		return 0, false
	}
	s := w.d.store
	if k := cmd.SoleKey(); k > 0 && k < len(argv) {
		return s.Stripe(s.Slot(argv[k])), true
	}
	w.refs, ok = cmd.KeysOf(argv, w.refs[:0], false)
	if !ok || len(w.refs) == 0 {
		return 0, false
	}
	stripe = s.Stripe(s.Slot(argv[w.refs[0].Index]))
	for _, r := range w.refs[1:] {
		if s.Stripe(s.Slot(argv[r.Index])) != stripe {
			return 0, false
		}
	}
	return stripe, true
}

// run plans and applies a prefix of stream and returns its length. The other goroutines start after the first planning step. It
// applies nothing if blocked or tracking clients are waiting for changes.
func (p *parallel) run(owner *Applier, stream []byte) int {
	epoch := owner.w.d.store.GroupsEpoch()
	size, more := p.plan(owner.w, stream)
	if !more {
		return 0
	}
	p.txn.BeginAll(owner.w.d.store, owner.clock())
	defer p.txn.End()
	if p.txn.NotesTouched() || owner.w.d.store.GroupsEpoch() != epoch {
		return 0
	}
	var helpers sync.WaitGroup
	db := owner.DB()
	for _, a := range p.appliers[1:] {
		helpers.Go(func() { a.work(p.lanes, db) })
	}
	for more {
		p.lanes.publish(false)
		var n int
		n, more = p.plan(owner.w, stream[size:])
		size += n
	}
	p.lanes.publish(true)
	p.appliers[0].applyAll(p.markers)
	p.appliers[0].work(p.lanes, db)
	helpers.Wait()
	return size
}

func (a *laneApplier) work(q *lanes, db int) {
	a.Select(db)
	for l, commands := q.next(nil); l != nil; l, commands = q.next(l) {
		a.applyAll(commands)
	}
	a.Ahead(nil)
}

func (a *laneApplier) applyAll(commands [][][]byte) {
	for i, argv := range commands {
		if i%store.WarmAhead == 0 {
			a.Ahead(commands[i:min(i+store.WarmAhead, len(commands))])
		}
		if err := a.Apply(argv); err != nil {
			a.failures = append(a.failures, failure{argv, err})
		}
	}
}
