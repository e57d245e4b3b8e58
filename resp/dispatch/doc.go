// Package dispatch walks one request from its words to its reply, and is the only place
// where that order is written down:
//
//	find     the entry, or "unknown command"; arity                        (command.Table.Find)
//	admit    everything that can refuse a call before it runs              (admit.go)
//	queue    inside MULTI: append, answer QUEUED                           (multi.go)
//	route    slots of the keys → local, MOVED, ASK, CROSSSLOT, CLUSTERDOWN (route.go)
//	lock     the stripes of those slots; the view's version again          (lock.go)
//	run      the handler, over a store.Txn; nested calls for EXEC          (call.go)
//	events   keyspace events, so that those of a key keep their order      (call.go)
//	publish  the effects to the Sink, stripes still held                   (request.go); the Shipper sends them on before the round's replies
//	serve    clients that wait for the keys changed, as units of their own (wake.go)
//	after    unlocked: statistics                                          (call.go)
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
// ended, by the worker that holds the stripes of those keys. docs/architecture.md has the lock order.
// The queues of parked clients have no lock of their own: a key's is guarded by its stripe.
package dispatch
