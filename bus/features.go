package bus

import "github.com/sextantdb/sextant/store/feature"

// FeatureLevel identifies the stored formats and requests between nodes that a release understands. A feature that an
// earlier release would lose or misread is enabled only while every member supports its level.
type FeatureLevel = feature.Level

const (
	// FeatureLevel0 is the level of releases 0.1.0 and 0.2.0.
	FeatureLevel0 FeatureLevel = iota
	// FeatureLevel1 is the level of release 0.3.0.
	FeatureLevel1
	// FeatureLevel2 is the level of release 0.4.0, which orders copies by Position.
	FeatureLevel2
	// FeatureLevel3 is the level of release 0.5.0, which answers a Receipt.
	FeatureLevel3
	// FeatureLevel4 is the level of release 0.9.0, which has time series.
	FeatureLevel4
	// FeatureLevel5 is the level of release 0.10.0.
	FeatureLevel5
)

// FeatureLevel returns the level that the row's node supports. A row carries it in flags, because earlier releases drop
// unknown fields when they relay a row.
func (r *Row) FeatureLevel() FeatureLevel {
	switch {
	case r.Flags&RowFeatures2 != 0 && r.Flags&RowFeatures5 != 0:
		return FeatureLevel5
	case r.Flags&RowFeatures2 != 0 && r.Flags&RowFeatures4 != 0:
		return FeatureLevel4
	case r.Flags&RowFeatures2 != 0 && r.Flags&RowFeatures3 != 0:
		return FeatureLevel3
	case r.Flags&RowFeatures2 != 0:
		return FeatureLevel2
	case r.Flags&RowFeatures1 != 0:
		return FeatureLevel1
	}
	return FeatureLevel0
}
