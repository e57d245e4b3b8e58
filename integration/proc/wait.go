package proc

import (
	"testing"
	"time"
)

// Patience is the limit on every wait for something that must happen. It is long enough for a busy
// machine, so reaching it means a failure and says nothing about speed.
const Patience = time.Minute

// Forever is a timeout for a server that no wait outlasts. A test sets it to show that an operation
// does not depend on that timeout.
const Forever = 2 * Patience

// SkipIfShort skips a slow test when the tests run with -short.
func SkipIfShort(t testing.TB, reason string) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short: " + reason)
	}
}

// Await waits until done returns true, and fails the test after Patience.
func Await(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !Poll(Patience, done) {
		t.Fatalf("timed out waiting for: %s", what)
	}
}

// Poll calls done until it returns true or limit has passed, and returns the last result. It polls
// because other processes give no signal. The interval grows, so that long waits use little CPU time.
func Poll(limit time.Duration, done func() bool) bool {
	for start := time.Now(); !done(); {
		waited := time.Since(start)
		if waited > limit {
			return false
		}
		time.Sleep(min(2*time.Millisecond+waited/32, 50*time.Millisecond))
	}
	return true
}

// Throughout calls check repeatedly for the duration d. It is for things that must not happen, where
// there is no state to wait for.
func Throughout(d time.Duration, check func()) {
	for end := time.Now().Add(d); ; time.Sleep(50 * time.Millisecond) {
		check()
		if time.Now().After(end) {
			return
		}
	}
}
