package catalog

import (
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/store/value"
)

// Footprint estimates the memory that keys will take in the indexes of a catalog. The tools use it before they load the keys.
type Footprint struct {
	indexes    []*Index
	estimators []*ft.Estimator
	volumes    []ft.Volume // of each index
	doc        ft.Document // scratch memory
}

// NewFootprint returns a Footprint without keys.
func NewFootprint(c Catalog) *Footprint {
	f := &Footprint{indexes: c.Indexes(), volumes: make([]ft.Volume, c.Len())}
	for _, x := range f.indexes {
		f.estimators = append(f.estimators, ft.NewEstimator(x.Definition, c.Len()))
	}
	return f
}

// Add counts a key of database 0. It returns a weight that is about proportional to the key's share of Bytes.
func (f *Footprint) Add(key []byte, v *value.Value) (weight float64) {
	const documentOverhead = 100
	src := ft.Source{Type: v.Type}
	switch v.Type {
	case value.Hash:
		src.Hash = value.HashOf(v.Encoding, v.Payload, v.Object, 0)
	case value.JSON:
		src.JSON = v.JSONRoot()
	default:
		return 0
	}
	for i, x := range f.indexes {
		if x.JSON == (v.Type == value.JSON) && x.Covers(key) {
			x.Extract(&f.doc, key, 0, src)
			f.volumes[i].Add(f.estimators[i].Add(&f.doc), 1)
			weight += float64(documentOverhead + f.doc.Len())
		}
	}
	return weight
}

// Bytes returns the memory of the indexes on all shards together, if each added key stands for scale keys.
func (f *Footprint) Bytes(scale float64, shards int) (total float64) {
	for i, e := range f.estimators {
		var shard ft.Volume
		shard.Add(f.volumes[i], scale/float64(shards))
		_, bytes := e.Estimate(shard)
		total += float64(bytes) * float64(shards)
	}
	return total
}
