// Package feature numbers what each release understands. A command, a data type or a directive states the level that it needs, and
// Level.Lacks decides whether a cluster may use it. The package knows no features itself.
package feature

// Level identifies the stored formats and the requests between nodes that a release understands. The level of a cluster is the
// lowest level of its members.
type Level uint8

// OldestPeer is the oldest release from which a cluster upgrades to this one node by node.
const OldestPeer = "0.11.0"

// firstReleases has the first release of each level.
var firstReleases = [...]string{"0.1.0", "0.3.0", "0.4.0", "0.5.0", "0.9.0", "0.10.0"}

// Latest is the level of this release, and of a standalone server.
const Latest = Level(len(firstReleases) - 1)

// Lacks reports whether a cluster at level l must refuse a feature, and returns the release that all members need for it.
func (l Level) Lacks(needed Level) (release string, lacks bool) {
	if l >= needed {
		return "", false
	}
	return firstReleases[needed], true
}
