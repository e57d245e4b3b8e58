package dispatch

import (
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	parallelMinCommands = 256       // fewer do not pay for starting goroutines
	parallelMinBytes    = 8 << 10   // shorter input is not examined
	parallelMaxBytes    = 256 << 10 // bounds how long readers wait
	lanesPerApplier     = 4         // spare lanes even out the load when a goroutine starts late
)

// parallel is the state of Applier.ApplyParallel.
type parallel struct {
	appliers []*Applier // one per event loop; their transactions borrow the stripes of txn
	lanes    []lane     // a stripe belongs to one lane, which keeps the writes of each key in order
	taken    atomic.Int32
	txn      store.Txn
	args     [][]byte // backing array of the lanes' commands
	open     []laneCommand
}

// lane is a list of commands that one goroutine applies in order.
type lane struct {
	commands [][][]byte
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
		d.feed.Active() || d.events.Wants() != 0 || d.scripts.Load() > 0 || d.store.NotesTouched() {
		return 0
	}
	if a.parallel == nil {
		a.parallel = newParallel(d)
	}
	p := a.parallel
	defer p.reset()
	size, commands := p.plan(a.w, stream[:min(len(stream), parallelMaxBytes)])
	if commands < parallelMinCommands || !p.run(a) {
		return 0
	}
	for i := range p.lanes {
		for _, f := range p.lanes[i].failures {
			failed(f.argv, f.err)
		}
	}
	return size
}

func newParallel(d *Dispatcher) *parallel {
	p := &parallel{lanes: make([]lane, lanesPerApplier*len(d.workers))}
	for i := range d.workers {
		a := d.NewApplier(session.Primary)
		a.w.index, a.w.warmer.Borrowed = i, true
		a.w.txn.Borrow()
		p.appliers = append(p.appliers, a)
	}
	return p
}

func (p *parallel) reset() {
	for i := range p.lanes {
		p.lanes[i] = lane{commands: p.lanes[i].commands[:0]}
	}
	clear(p.args) // they would keep the caller's buffer alive
	p.args, p.open = p.args[:0], p.open[:0]
	p.taken.Store(0)
}

// plan distributes commands over the lanes, up to the first unit that is incomplete or cannot run in a lane.
func (p *parallel) plan(w *worker, stream []byte) (size, commands int) {
	var multi [][]byte
	for at := 0; ; {
		args, n := resp.Whole(stream[at:], p.args, resp.Limits{})
		if n == 0 {
			return size, commands
		}
		argv := args[len(p.args):len(args):len(args)]
		p.args, at = args, at+n
		switch stripe, ok := w.soleStripe(argv); {
		case ok:
			p.open = append(p.open, laneCommand{stripe % len(p.lanes), argv})
		case len(argv) == 1 && multi == nil && command.Is(argv[0], "MULTI"):
			multi = argv
		case len(argv) == 1 && len(p.open) > 0 && command.Is(argv[0], "EXEC"):
			// The whole run is atomic. An empty transaction keeps the command statistics right.
			p.open, multi = append(p.open, laneCommand{p.open[0].lane, multi}, laneCommand{p.open[0].lane, argv}), nil
		default:
			return size, commands
		}
		if multi == nil {
			for _, c := range p.open {
				p.lanes[c.lane].commands = append(p.lanes[c.lane].commands, c.argv)
			}
			size, commands, p.open = at, commands+len(p.open), p.open[:0]
		}
	}
}

// soleStripe returns the stripe of a plain write whose keys all lie in one.
func (w *worker) soleStripe(argv [][]byte) (stripe int, ok bool) {
	const special = command.WholeDB | command.RunsScript | command.Blocking | command.HandsOver | command.Unlocked
	cmd, refusal := w.finder.Find(argv)
	if refusal != "" || cmd.FlagsOf(argv)&(special|command.Write) != command.Write {
		return 0, false
	}
	s := w.d.store
	if k := cmd.SoleKey(); k > 0 && k < len(argv) {
		return s.Stripe(slot.Of(argv[k])), true
	}
	if w.refs, ok = cmd.KeysOf(argv, w.refs[:0], false); !ok || len(w.refs) == 0 {
		return 0, false
	}
	stripe = s.Stripe(slot.Of(argv[w.refs[0].Index]))
	for _, r := range w.refs[1:] {
		if s.Stripe(slot.Of(argv[r.Index])) != stripe {
			return 0, false
		}
	}
	return stripe, true
}

// run applies the lanes, unless blocked or tracking clients are waiting for changes.
func (p *parallel) run(owner *Applier) bool {
	p.txn.BeginAll(owner.w.d.store, owner.clock())
	defer p.txn.End()
	if p.txn.NotesTouched() {
		return false
	}
	var helpers sync.WaitGroup
	for _, a := range p.appliers[1:] {
		helpers.Go(func() { p.work(a, owner.DB()) })
	}
	p.work(p.appliers[0], owner.DB())
	helpers.Wait()
	return true
}

func (p *parallel) work(a *Applier, db int) {
	a.Select(db)
	for n := p.taken.Add(1); int(n) <= len(p.lanes); n = p.taken.Add(1) {
		l := &p.lanes[n-1]
		for i, argv := range l.commands {
			if i%store.WarmAhead == 0 {
				a.Ahead(l.commands[i:min(i+store.WarmAhead, len(l.commands))])
			}
			if err := a.Apply(argv); err != nil {
				l.failures = append(l.failures, failure{argv, err})
			}
		}
	}
	a.Ahead(nil)
}
