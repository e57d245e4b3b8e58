// Package dispatch takes a request from its arguments to its reply. request.go has the steps in order:
//
//	parse    look up the command and check its arity
//	admit    apply ACLs and gates (admit.go); inside MULTI, queue the command (multi.go)
//	route    find the slots of the keys, and redirect unless this node serves them (route.go)
//	lock     lock the stripes of those slots (lock.go), then check the routes and the gates again
//	execute  run the handler and send its keyspace events (call.go)
//	journal  append the effects to the Sink, serve the clients that are blocked on the changed keys, and unlock
//	reply    apply CLIENT REPLY; the event loop sends the reply when the Commit allows it
//
// A caller's policy (policy.go) says which rules apply to it. A long command continues as a job between the requests of other clients
// (job.go, jobqueue.go). An Applier, a Replayer, an Executor and Units send the node's own work through parts of the same path.
//
// The components are resp/forwarding and the packages under internal, which cannot import this one. Each is connected in one file:
//
//	gate          the states that keep commands out           admission.go
//	barrier       commands that wait before they run          checkpoint.go
//	scripts       the calls of a script, and slow scripts     scripthost.go
//	blocking      clients that wait for keys                  wakehost.go
//	maxmemory     the memory limit and its reserve            headroom.go
//	housekeeping  expiry, eviction and compaction             keep.go
//	forwarding    endpoint clients and links, behind one hook hook.go
//
// Package node composes the dispatcher with the server, and with what it sees only as interfaces: Router, Sink, Observer and Events.
// The dispatcher must not know command families, the details of sockets, the cluster protocol or the bus.
//
// # Concurrency
//
// A worker is owned by one goroutine. A client is owned by its loop. While it is blocked on keys, the worker that holds their stripes
// may also read its session and end its ticket. docs/internals/locks.md has the lock order.
package dispatch
