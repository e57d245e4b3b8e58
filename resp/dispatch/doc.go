// Package dispatch takes a request from its arguments to its reply. request.go has the steps in order:
//
//	parse    look up the command and check its arity
//	admit    apply ACLs and gates (admit.go); inside MULTI, queue the command (multi.go)
//	route    find the slots of the keys, and redirect unless this node serves them (route.go)
//	lock     lock the stripes of those slots (lock.go), then check the routes and the gates again
//	execute  run the handler and send its keyspace events (call.go)
//	journal  append the effects to the Sink, serve the clients that are blocked on the changed keys (wake.go), and unlock
//	reply    apply CLIENT REPLY; the event loop sends the reply when the Commit allows it
//
// A caller's policy (policy.go) says which rules apply to it. The barrier (barrier.go) can postpone a request between the steps.
//
// Package dispatch also keeps the clients (client.go), parks them (park.go), wakes those that
// wait for keys (wake.go), applies what a primary sends (applier.go) and does the housekeeping of the keyspace between
// rounds (keep.go): expiry, eviction, defragmentation.
// A long command continues as a job between the requests of other clients (job.go, jobqueue.go).
//
// node composes it with the server below and with what it sees only as interfaces: Router,
// Sink, Observer, Events. It must not know families, sockets' details, the cluster or the bus.
//
// # Concurrency
//
// A worker (one per event loop, one per Applier) is owned by one goroutine. A client is
// owned by its loop; while it is parked for keys its session may also be read, and its ticket
// ended, by the worker that holds the stripes of those keys. docs/internals/architecture.md has the lock order.
// The queues of parked clients have no lock of their own: a key's is guarded by its stripe.
package dispatch
