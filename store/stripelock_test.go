package store

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// waitsForStripeOne lists every way in which a Txn waits for a stripe.
var waitsForStripeOne = map[string]func(*Txn, *Store){
	"Begin":       func(t *Txn, s *Store) { t.Begin(s, 0, 1) },
	"BeginStripe": func(t *Txn, s *Store) { t.BeginStripe(s, 0, 1) },
	"BeginAll":    func(t *Txn, s *Store) { t.BeginAll(s, 0) },
	"BeginSet": func(t *Txn, s *Store) {
		var slots slot.Set
		slots.Add(1)
		t.BeginSet(s, 0, &slots)
	},
	"Extend": func(t *Txn, s *Store) {
		t.Begin(s, 0)
		t.Extend(1, nil)
	},
	"Extend that may give up": func(t *Txn, s *Store) {
		t.Begin(s, 0)
		t.Extend(1, func() bool { return false })
	},
}

// eachWait runs test on a new store for each entry of waitsForStripeOne. It does not close the stores, which may stay locked.
func eachWait(t *testing.T, test func(t *testing.T, s *Store, wait func(*Txn))) {
	for name, wait := range waitsForStripeOne {
		t.Run(name, func(t *testing.T) {
			s, err := New(Options{Databases: 1})
			require.NoError(t, err)
			test(t, s, func(x *Txn) { wait(x, s) })
		})
	}
}

// onNewGoroutine runs f, and fails the test if it hangs.
func onNewGoroutine(t *testing.T, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the goroutine still waits for a stripe")
	}
}

func TestBorrowerNeitherWaitsNorUnlocks(t *testing.T) {
	eachWait(t, func(t *testing.T, s *Store, wait func(*Txn)) {
		var lender, borrower, other Txn
		lender.BeginAll(s, 0)
		borrower.Borrow()
		onNewGoroutine(t, func() {
			wait(&borrower)
			assert.True(t, borrower.Holds(1))
			borrower.End()
		})
		require.False(t, other.TryBegin(s, 0, 1))
		lender.End()
		require.True(t, other.TryBeginAll(s, 0))
	})
}
