package dispatch

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// worker runs requests one at a time. Each event loop has one, and so has each other goroutine that runs commands, such as an Applier.
// It is reused, so that a request allocates nothing. Between two requests it holds no stripe.
type worker struct {
	linkedKey []byte // scratch of visitLinks

	// Immutable.
	d       *Dispatcher
	index   int // of the loop; len(Dispatcher.workers) for background workers
	scripts *scripts.Runner
	waker   *blocking.Waker
	waits   *lockWaits
	evictor *housekeeping.Evictor
	keeper  *housekeeping.Keeper // nil except for the worker of a loop

	// Owned by the worker's goroutine.
	loop   *server.Loop // nil for background workers
	nowMs  int64        // Unix time of this round
	mono   int64        // CLOCK_BOOTTIME of this round, ns
	ctx    command.Ctx
	txn    store.Txn
	slots  []slot.Slot // of the request's keys
	client *client
	argv   [][]byte // of the request
	asking bool     // the client sent ASKING just before
	ended  int64    // when the previous call of this turn ended, on Dispatcher.clock; 0 if there was none

	room housekeeping.Room // when the request was admitted

	tracked     int    // touched notes of txn that noteStale has read; 0 while it is closed
	groupsEpoch uint32 // of the store, at the last staleSlots

	refs     []command.KeyRef
	sole     int             // index of the call's one key, if it can have no other
	spot     store.Spot      // where that belongs; slots[0] is its slot
	noted    server.Note     // what foresee has noted of the call that begins; see collect
	request  pending         // what the client has sent, while that is served; a first run has only its arguments
	channels bool            // slots are, at least in part, those of shard channels
	spare    journal.Effects // scratch of settle
	events   []keyEvent
	names    []byte // keys of events
	reads    []command.KeyRef
	found    *command.Command // of the call being walked

	stale      []staleKey // to be told when the unit has ended
	staleNames []byte

	inner  *worker // runs commands while a script of this worker does; see Command
	within bool    // this worker is another's inner: it must not wait for what that one's script holds
	turn   uint64  // the loop's, of the call before
	ran    func()  // see Applier.ApplyWith; nil but for an applier's

	turnEnd int64 // when the running turn is over, on Dispatcher.clock; 0 before its first call
	took    int64 // by the last call, in ns

	jobs       jobQueue
	jobBody    resp.Writer // of the job that runs under its command's locks
	unfinished bool        // the running call continues as a job, or is to be repeated

	finder    command.Finder
	done      tally
	commands  atomic.Int64 // calls run; written by the owner, read by anyone
	need      need         // of the reply being given; see Commit
	unshipped bool         // it may have appended to the journal since BeforeWrite
	warmer    store.Warmer
	prefetch  prefetcher
	token     scripts.Holder
	known     []store.KnownKey // the leading keys of the call, from foresee or in hashed
	hashed    [hashedKeys]store.KnownKey
	random    rand.PCG // chooses the stripe of RANDOMKEY
}

// request is the words of a call and, unless nil, the bytes that the stream would have for them. See server.Loop.Request.
type request struct {
	argv    [][]byte
	encoded []byte
}

// tally is calls of one command in a row that the counters do not have yet.
type tally struct {
	cmd       *command.Command
	calls, ns int64
}

var delWord, unlinkWord = []byte("DEL"), []byte("UNLINK")

func newWorker(d *Dispatcher, index int, within bool) *worker {
	w := &worker{d: d, within: within, index: index, finder: command.NewFinder(d.table), jobs: newJobQueue()}
	w.prefetch.finder = command.NewFinder(d.table)
	w.random.Seed(d.store.RandSeed(), uint64(index))
	w.evictor = d.housekeeping.NewEvictor(keeperHost{w})
	w.waker = d.blocked.NewWaker(wakeHost{w}, &w.txn, d.clock)
	w.scripts = newScriptRunner(w)
	w.waits = newLockWaits(d.store)
	w.token = scripts.NewHolder(d.scripts, w.waits.wake)
	w.ctx.Host = w
	w.ctx.Txn = &w.txn
	return w
}

// newBackgroundWorker returns a worker for a goroutine that is not an event loop.
func (d *Dispatcher) newBackgroundWorker() *worker { return newWorker(d, len(d.workers), false) }

// enterRound gives the worker the loop and the time of the running round.
func (w *worker) enterRound(l *server.Loop) {
	w.nowMs, w.mono = l.NowMs, l.Mono
	if w.loop != l {
		w.loop = l
		w.waits.loop.Store(l)
	}
}

// LoopIndex lets scripts keep one interpreter per event loop.
func (w *worker) LoopIndex() int { return w.index }

// innerWorker is the worker that runs commands while a script of w does.
func (w *worker) innerWorker() *worker {
	if w.inner == nil {
		w.inner = newWorker(w.d, w.index, true)
	}
	return w.inner
}
