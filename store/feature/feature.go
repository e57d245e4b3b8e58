// Package feature numbers what each release understands. A command or a shared directive states the level that it needs, and a cluster
// refuses it until every member has that level. The package knows no features itself.
package feature

// Level identifies the stored formats and the requests between nodes that a release understands. The level of a cluster is the
// lowest level of its members.
type Level uint8

const (
	// OldestPeer is the oldest release from which a cluster upgrades to this one node by node.
	OldestPeer = "0.11.0"
	// Floor is the level of OldestPeer. Every member has it, so only a feature of a higher level needs a check.
	Floor Level = 5
	// Latest is the level of this release, and of a standalone server.
	Latest Level = 5
)
