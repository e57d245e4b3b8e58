// Package blocking suspends the clients of blocking commands, and resumes them. It decides which client is served, in which order and
// under which stripes. It does not admit, route or execute a command; its Host does.
//
// A client that waits for keys (command.Park.Keys) has a Ticket in the queue of each key. After a request has been journaled, its
// worker's Waker visits the keys that it changed, in that order, and each key's queue, oldest first. It runs each waiting command
// again as a request of its own, whose effects are journaled next and may wake further clients. All this happens before the
// worker's next request. Only the reply travels to the event loop of the blocked client.
//
// A client that waits for a list or a sorted set is served only when the key is created, as in Redis. Any change can wake a stream
// reader, or a list reader with command.Park.MinLength.
//
// # Ownership
//
// The stripe of a key guards its queue. The stripes of all keys that a command names, including those that it only writes, guard its
// ticket. A Waker, a timeout, a disconnection or a role change ends a ticket by locking all of them and removing it from all queues.
// A ticket therefore ends once, never while its command runs, and gets one reply.
//
// The ticket of a client that has disconnected stays queued while its loop or its stripes are busy. A Waker therefore checks the
// socket before it runs a command that takes data.
//
// # No wakeup is lost
//
// A command checks its keys and enters the queues under one hold of their stripes. An earlier write is visible to it. A later write
// begins its Txn after the ticket was counted in Store.NoteTouched, so the Txn records the changed keys, and noteReady finds their
// queues before the stripes are unlocked.
//
// The worker serves a ticket before it unlocks, and first adds the ticket's other stripes to its Txn. After an exclusive script it waits
// for them. Otherwise it gives up after a millisecond, unlocks, and serves the queue when it has them all. Another command may then take
// the new data first, so that the blocked command finds nothing and keeps its place. The keys of a cluster's command share a stripe.
package blocking
