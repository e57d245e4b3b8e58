// Package node assembles a Sextant server and manages its lifecycle.
//
// To embed Sextant in a Go program or test, use [StartNode] or [StartCluster]. [Main] runs a server as a
// process of its own. Only StartNode, StartCluster and the types that they use are a stable API. The other exported names serve the
// sextant command, and may change in any release.
//
// The package builds the components, gives them their inputs and performs their effects; none of them
// imports it. cluster/shard decides the role and which commands are admitted,
// cluster/shard/commit when a reply may leave, and cluster/shard/slots which keys may be deleted.
// This package itself decides the order of startup and shutdown. The rules for data files, configuration,
// logging, process management, INFO and TLS are in packages under internal.
//
// # Reading order
//
//	main.go, embed*.go               the two entry points
//	node.go                          construction, start, periodic work and stop
//	internal/host                    the parts that cluster mode also uses, such as the shard controller's driver
//	role.go, roletasks.go            the inputs and the tasks of the shard controller, including a replica's promotion
//	front.go, sentinel.go            the client-facing part, and Sentinel mode, which has only that
//	commands.go, apply.go            the command table and the reactions to CONFIG SET
//	save.go, aof.go, commit.go       persistence, and the replies that wait for it
//	files.go, damaged.go             the inputs and effects of internal/datadir
//	replication.go, sync.go          replication
//	health.go, findings.go           the probes, and the node's input to the health model
//	shutdown.go, leave.go            graceful shutdown
//	mode.go                          what differs between a standalone server and a member of a cluster
//	internal/clustermode             the components that only a cluster has; its doc.go continues this list
//
// # Lifecycle
//
// newNode builds the components and opens the state file and the sockets; on failure it releases them all.
// Start accepts clients, which wait or receive LOADING until the data is loaded and replication has
// started in the right role. A graceful shutdown runs while every component still works: it hands the
// shard over, pauses writes, waits for replicas, freezes the replication link and saves. Stop then closes
// clients first, because they start all other work, and frees the store last.
//
// # Concurrency
//
// Any goroutine may step the shard controller or read its state (node.shard), and one worker performs
// its blocking tasks. The journal changes its mode with all stripes locked (node.exclusive). Command
// handlers hold stripes, so work that blocks or opens a transaction runs on a goroutine (node.goes),
// which Stop waits for. docs/internals/locks.md has the lock order.
package node
