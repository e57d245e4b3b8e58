// Package feature numbers what each release understands. A command or a shared directive states the level that it needs, and a cluster
// refuses it until every member has that level. The package knows no features itself.
package feature

// Level identifies the stored formats and the requests between nodes that a release understands. The level of a cluster is the
// lowest level of its members.
type Level uint8

const (
	// OldestPeer is the oldest release from which a cluster upgrades to this one node by node.
	OldestPeer = "0.11.0"
	// UpgradeAdvice says what to do about a node of an older release.
	UpgradeAdvice = "upgrade it to " + OldestPeer + " first, or stop all nodes and upgrade them together"
	// Floor is the level of OldestPeer. Every member has it, so only a feature of a higher level needs a check.
	Floor Level = 5
	// BelowFloor completes a sentence about a node that is not at that level.
	BelowFloor = "runs a release before 0.10.0; " + UpgradeAdvice
	// Release012 is the level of the features that release 0.12.0 adds.
	Release012 Level = 6
	// Latest is the level of this release, and of a standalone server.
	Latest = Release012
)
