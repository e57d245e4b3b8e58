// Package clustermode builds and connects the components that only a member of a cluster has, from the agent and the bus to the
// endpoint. It gives their state machines their inputs, and performs their effects.
//
// Package node calls [New] with [Deps], which lists all that this package may use of the node, and builds its request path from
// [Parts]. It then drives the [Mode] through its own interface, mode. This package must not import package node.
//
// # Reading order
//
//	mode.go, parts.go                   construction and lifecycle, and what the node receives
//	role.go, agent.go, strict.go        the cluster protocol's inputs and effects, such as a change of role
//	cluster.go, log.go, status.go       its settings and log lines, and the probes
//	leave.go                            the handover before a shutdown
//	bus*.go                             the transport between nodes
//	peers.go, identity.go               connections and logins to the client ports of members
//	formation.go, shape.go              forming a cluster, and keeping its declared shape
//	shared*.go                          shared users, libraries and settings
//	endpoint.go, crossshard.go          forwarding, and transactions across shards
//	relay.go, keyspaceevents.go         Pub/Sub between nodes
//	transfer.go, mover.go               slot migration and MIGRATE
//	feed.go, standby.go, backupmark.go  the archive feed, the standby role and backups
package clustermode
