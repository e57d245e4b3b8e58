// Package txn holds the state machines that run a unit (a command or a transaction) atomically on several shards. They
// have no lock, clock, socket or goroutine, so cluster/sim runs them unchanged. They do not interpret commands: package
// plan turns a client's request into a Unit, and package crossshard connects the machines to a node.
//
// The protocol is a two-phase commit. The entry node runs a Coordinator, and each primary a Participant. One written
// shard is the home, and stores the outcome. A shard commits by waiting until its journal would
// survive a failover. Commands do not roll back, and every reason to refuse one is known before it runs, so the
// protocol needs no undo:
//
//  1. Hold. The coordinator locks the unit's slots, one shard at a time in the order of shard ids, which rules out
//     deadlock.
//  2. Prepare. Each written shard except the home journals its commands as an Intent, without running them, and
//     commits. A shard that is only read confirms its hold and its lease.
//  3. Decide. If the home still has its hold, it runs its commands, journals them with a Decision, and commits.
//  4. Apply. The other written shards run their intents, release their slots and commit.
//  5. Forget. The home drops the decision.
//
// The unit is atomic because every intent is committed before the home decides, and the home keeps the decision until
// every intent has been applied and committed. The slots of an intent stay locked until it ends, even across a
// failover.
//
// A shard that receives a moved value also syncs its AOF in steps 2 to 4, so that a power failure cannot lose the value.
//
// Without contention, steps 1 and 2 are one round; see Order. With contention, requests share a unit; see Batcher.
//
// The coordinator stores nothing. If it fails, holds without an intent time out, a shard with an intent asks the home
// for the outcome, and the home completes steps 4 and 5. These requests find a shard by one of its slots, so a slot
// must not move while Participant.Uses reports it.
package txn
