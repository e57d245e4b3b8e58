package keygroup

import "github.com/sextantdb/sextant/bus"

// The feature levels that all members need.
const (
	// GroupsLevel is that of key groups.
	GroupsLevel = bus.FeatureLevel2
	// MovesLevel is that of moving existing keys into a group.
	MovesLevel = bus.FeatureLevel3
	// BinaryLevel is that of prefixes that are not Printable.
	BinaryLevel = bus.FeatureLevel3
)
