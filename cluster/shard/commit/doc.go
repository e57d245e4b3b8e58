// Package commit tracks how far a node's journal is written, synced and replicated. It decides when a reply may
// leave, and it wakes every caller that waits for a journal position: WAIT, WAITAOF, slot migration and shutdown.
//
// State makes the decisions. It has no lock, clock or goroutine, so cluster/sim runs it unchanged. Tracker adds a
// mutex and performs the effects. The package does not choose the node's role or the members of the in-sync set.
//
// # Positions
//
// The journal has two counters; see store/journal. Replicas and WAITAOF use offsets. Replies and the AOF writer use
// totals, which also count bytes that only the AOF receives and which never decrease.
//
// # Replies
//
// A reply waits for the fsync under appendfsync always, and for every member of the in-sync set in strict mode.
// The dispatcher tags a reply with Tracker.Need, and the server sends it once Ready.Release has reached the tag.
// In strict mode, bulk writers also wait before they run; see window.go.
//
// # Lock order
//
// The store's stripes, then repl's primarySide.mu, then Tracker.mu, then the journal's mutex.
package commit
