package bus

// FeatureLevel identifies the stored formats and requests between nodes that a release understands. A feature that an
// earlier release would lose or misread is enabled only while every member supports its level.
type FeatureLevel uint8

const (
	// FeatureLevel0 is the level of releases 0.1.0 and 0.2.0.
	FeatureLevel0 FeatureLevel = iota
	// FeatureLevel1 is the level of release 0.3.0.
	FeatureLevel1
)

// FeatureLevel returns the level that the row's node supports. A row carries it in flags, because earlier releases drop
// unknown fields when they relay a row.
func (r *Row) FeatureLevel() FeatureLevel {
	if r.Flags&RowFeatures1 != 0 {
		return FeatureLevel1
	}
	return FeatureLevel0
}
