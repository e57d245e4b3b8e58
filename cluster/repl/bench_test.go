package repl

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// storeApplier puts SETs into a store, as dispatch's Applier does with more ado.
type storeApplier struct {
	serialApplier
	s   *store.Store
	txn store.Txn
	now int64
}

func (a *storeApplier) Reset()           {}
func (a *storeApplier) Select(int)       {}
func (a *storeApplier) Ahead([][][]byte) {}
func (a *storeApplier) Lasting() bool    { return true }
func (a *storeApplier) Apply(argv [][]byte, ran func()) error {
	if command.Is(argv[0], "SET") {
		a.txn.Begin(a.s, a.now, slot.Of(argv[1]))
		a.txn.SetView(store.ViewStream)
		a.txn.SetString(argv[1], argv[2], store.NoExpire)
		a.txn.End()
	}
	return nil
}

// setsInMemory is how many SETs applySets applies.
const setsInMemory = 2000

// applySets returns a function that parses, applies and relays a stream that lies in memory.
func applySets(t testing.TB, to Applier) func() {
	e, err := New(Deps{Listen: func(Event) {}, Rand: zero{}, Now: wallMs, Storage: new(testStorage)}, DefaultOptions())
	require.NoError(t, err)
	e.Attach(testDispatcher{}, to)
	e.Stream.Reset(journal.History{ID: journal.NoID, ID2: journal.NoID, Second: -1}, 0, true)
	l := newLink(e.asReplica, "", 0)
	var buf []byte
	for i := range setsInMemory {
		buf = resp.AppendCommandStrings(buf, "SET", fmt.Sprintf("key:%012d", i*7919%100000), string(make([]byte, 64)))
	}
	var p resp.Parser
	return func() {
		for kept, next, more := 0, 0, true; more; {
			if kept, next, more, err = l.apply(&p, buf, kept, next); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestApplyDoesNotAllocate(t *testing.T) {
	apply := applySets(t, nothing{})
	for range 20 { // fills the backlog
		apply()
	}
	require.Zero(t, testing.AllocsPerRun(20, apply))
}

func BenchmarkApply(b *testing.B) {
	run := func(name string, to Applier) {
		b.Run(name, func(b *testing.B) {
			apply := applySets(b, to)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if i%setsInMemory == 0 {
					apply()
				}
			}
		})
	}
	run("nothing", nothing{})
	run("store", &storeApplier{s: newStore(b, false), now: wallMs()})
}

type nothing struct{ serialApplier }

func (nothing) Reset()                       {}
func (nothing) Select(int)                   {}
func (nothing) Apply([][]byte, func()) error { return nil }
func (nothing) Ahead([][][]byte)             {}
func (nothing) Lasting() bool                { return true }

type zero struct{}

func (zero) Read(p []byte) (int, error) { return len(p), nil }
