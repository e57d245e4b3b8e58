// Package endpoint makes a cluster look like one standalone primary to the clients of cluster-endpoint-port. The node that a client
// connects to, the entry node, runs the commands that concern the connection and forwards the others to the owner of their slot.
// The package owns the routing, order and retries of those requests. It must not know the store or the cluster protocol.
//
// # Two paths
//
// A request that needs one round trip stays on the client's event loop (pipeline.go). It runs in place if this node owns its slot,
// and otherwise travels over a link that all clients of the loop share. So do reads on several shards (scatter.go).
// Any other request is taken over by a [Handler], which runs on a goroutine while the client's later requests wait.
//
// # The reader port
//
// A client of cluster-endpoint-reader-port takes the same paths. It cannot write (readonly.go), and its pipelined reads go to any fit
// copy of a shard (reader.go), which monitor.go finds.
//
// # Retries
//
// A request is retried only if it provably did not run, or if it is a read. The proof is the owner's declined reply, or the
// fact that the request never left this node. When the link of any other request fails, the client's connection is closed.
//
// # Concurrency
//
// Each event loop has its own links, and owns them and its clients. Handlers reach that state by posting functions to the loop.
//
// # The endpoint group
//
// The subpackages own what spans shards: transactions, commands over all shards, scan cursors, subscriber counts, receipts
// for published messages, the rules that end a link, and the choice of a copy.
// Of the groups in cluster, this one may import only membership and shard. It must not import cluster/node.
package endpoint
