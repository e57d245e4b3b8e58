// Package txn holds the state machines that run a unit (a command or a transaction) atomically on several shards. They have no
// lock, clock, socket or goroutine, so cluster/sim runs them unchanged. They do not interpret commands: package plan turns a
// client's request into a Unit, and package crossshard connects the machines to a node.
//
// Commands do not roll back, and every reason to refuse one is known before it runs, so the protocol needs no undo:
//
//  1. Hold. The coordinator holds the unit's slots, one shard at a time in the order of shard ids, which rules out deadlock.
//  2. Prepare. Each written shard except the first, the home, journals an Intent and commits. A shard that is only read
//     confirms its hold and its lease.
//  3. Decide. If the home still has its hold, it runs its commands, journals them with a Decision, and commits.
//  4. Apply. The other written shards run their intents, release their slots and commit.
//  5. Forget. The home drops the decision.
//
// Without contention, steps 1 and 2 are one round; see Order. With contention, requests share a unit; see Batcher.
//
// The coordinator stores nothing. If it fails, a hold times out, a shard with an intent asks the home, and the home completes
// steps 4 and 5. Shards are addressed by slot, so a slot must not move while Participant.Uses reports it.
package txn
