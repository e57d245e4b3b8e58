// Package shard decides what the data side of a node does: whether it loads, follows, is being
// promoted, leads, hands over or stops, and which commands it admits meanwhile. It serves cluster,
// standalone and Sentinel-managed nodes alike.
//
// A [Controller] is a pure state machine. It has no goroutines, clock or I/O, and knows nothing of the
// store, the dispatcher or the replication engine. cluster/node and cluster/sim drive the same code.
//
// # Driving a controller
//
// The driver serializes calls of [Controller.Step], and puts [Effects.State] in force before the next
// call. Publishing a state never blocks, so any goroutine may step, including one that holds stripes.
//
// Work that blocks is a [Task], and one worker performs tasks one at a time. After [Effects.Wake], the
// worker steps [Next], performs the task that it receives, and repeats until it receives none.
//
// # Invariants
//
//   - A read-only replica admits no write while its journal relays, because the journal would drop it.
//   - No replica admits a write while the router sends writes to it. These writes wait for the promotion.
//   - No write is admitted between the order to flush and the end of the flush.
//   - [State.Leading] implies that the journal records local writes.
//   - A primary admits no write before its term's first marker, and appends no marker during a handover's pause.
//   - A pause token is reported only while writes are held and have drained.
//   - In strict mode, a demoted primary fails its waiting replies before it releases them or leads again.
//   - After a change of the consistency mode, a primary admits no write until its commit path has that mode.
//   - In strict mode, no reply waits for a commit from the expiry of the lease until the node serves again.
//
// # The shard group
//
// The subpackages own the other state of one shard: the commit path, routing, slots, key groups and replicated metadata.
// Of the groups in cluster, this one may import only membership. It must not import cluster/node.
package shard
