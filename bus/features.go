package bus

import "github.com/sextantdb/sextant/store/feature"

// Release numbers this release in a Header: 1000 times the major version, plus the minor one. It lets a later release recognize
// the nodes that it cannot work with.
const Release = 12

// FeatureLevel identifies the stored formats and requests between nodes that a release understands. A feature that the
// previous release would lose or misread is enabled only while every member supports its level.
type FeatureLevel = feature.Level

// FeatureLevel returns the level that the row's node supports. No row is below feature.Floor: a member that was down during an upgrade
// has a row with fewer flags, but it can return only with a supported release. A higher level needs a new flag, because the previous
// release drops unknown fields when it relays a row.
func (r *Row) FeatureLevel() FeatureLevel {
	if r.Flags&RowFeatures6 != 0 {
		return feature.Release012
	}
	return feature.Floor
}
