//go:build invariants || race

package store

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWaitingForAnOwnStripePanics(t *testing.T) {
	eachWait(t, func(t *testing.T, s *Store, wait func(*Txn)) {
		onNewGoroutine(t, func() {
			var first, second Txn
			first.Begin(s, 0, 1)
			assert.False(t, second.TryBegin(s, 0, 1), "trying does not wait, so it is allowed")
			assert.PanicsWithValue(t, "store: a goroutine waits for a stripe that it holds", func() { wait(&second) })
		})
	})
}

func TestWaitingForTheLenderPanics(t *testing.T) {
	eachWait(t, func(t *testing.T, s *Store, wait func(*Txn)) {
		var lender, borrower, second Txn
		lender.BeginAll(s, 0)
		borrower.Borrow()
		onNewGoroutine(t, func() {
			borrower.Begin(s, 0, 2)
			borrower.End()
			assert.PanicsWithValue(t, "store: a goroutine waits for a stripe that its lender holds", func() { wait(&second) })
		})
	})
}

func TestBorrowingWithoutALenderPanics(t *testing.T) {
	eachWait(t, func(t *testing.T, _ *Store, wait func(*Txn)) {
		var borrower Txn
		borrower.Borrow()
		assert.PanicsWithValue(t, "store: a Txn borrows a stripe that no other Txn holds", func() { wait(&borrower) })
	})
}
