// Package node assembles a Sextant server and manages its lifecycle.
//
// To embed Sextant in a Go program or test, use [StartNode] or [StartCluster]. [Main] runs a server as a
// process of its own. Both build on [Load], [New], [Node.Start] and [Node.Stop].
//
// The package only connects components; they make the decisions, and none of them imports it.
// Configuration, logging, process management, INFO and TLS are in packages under internal.
//
// # Reading order
//
//	main.go, embed*.go        the two entry points
//	node.go                   construction, start, periodic work and stop
//	front.go, sentinel.go     the client-facing part, and Sentinel mode, which has only that
//	commands.go, apply.go     the command table and the CONFIG SET hooks
//	save.go, aof.go           persistence
//	replication.go, sync.go   replication
//	cluster.go, bus.go        the cluster state machine and its transport
//	shutdown.go               graceful shutdown
//
// # Lifecycle
//
// New builds the components and opens the state file and the sockets; on failure it releases them all.
// Start accepts clients, which wait or receive LOADING until the data is loaded, and then starts
// replication. A graceful shutdown runs while every component still works: it pauses writes, waits for
// replicas, freezes the replication link and saves. Stop then closes clients first, because they start
// all other work, and frees the store last.
//
// # Concurrency
//
// Roles change with all stripes locked (Node.exclusive). Command handlers hold stripes, so work that
// blocks or opens a transaction runs on a goroutine (Node.goes), which Stop waits for. Node.gateMu is
// held while the dispatcher changes its gates; the package's other locks are leaves.
package node
