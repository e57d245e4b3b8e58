// Package lockwait is the contract between the event loop and the dispatcher for requests that wait for a lock. It has no state.
package lockwait

import "time"

// RetryNs is how long a loop with waiting requests sleeps if nothing wakes it. Nothing does when a script becomes slow, and the
// requests must then get BUSY. A shorter time would wake more threads, which may preempt the loop that holds the lock.
const RetryNs = int64(10 * time.Millisecond)

// Judge is a server.Conn.Context that knows without parsing the request whether the handler would call YieldUntilWoken again.
type Judge interface {
	// StillWaits reports whether another attempt of the connection's request would fail.
	StillWaits() bool
	// AllStillWait answers for all connections of the loop. The loop calls it before StillWaits, once in a round.
	AllStillWait() bool
	// AwaitsScripts reports whether the request that has just yielded waits for other clients' scripts.
	AwaitsScripts() bool
}
