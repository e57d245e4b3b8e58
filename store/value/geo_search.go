package value

import (
	"cmp"
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/value/internal/sorted"
)

// Search visits the members of z that lie within the shape until fn returns false. The order is that of Ranges, and of
// scores within each range. member is valid during the call.
func (s *GeoShape) Search(z *SortedSet, fn func(member []byte, score, metres float64) bool) {
	var room [9]GeoRange
	ranges, box := s.Ranges(room[:0]), s.boundingBox()
	if z.large == nil {
		s.searchPack(z, ranges, box, fn)
		return
	}
	var it sorted.Iter
	lats, lons := box.cellBounds()
	for _, r := range ranges {
		from := z.large.s.CountBelow(r.Min)
		if from == z.Len() {
			continue
		}
		it.Seek(z.large.s, from)
		for more := true; more; more = it.Step(false) {
			score := it.Score()
			if score >= r.Max {
				break
			}
			if bits := uint64(int64(score)); !lats.contain(bits) || !lons.contain(bits>>1) {
				continue
			}
			if p := GeoPointOf(score); box.contains(p) {
				if metres, within := s.Distance(p); within {
					if !fn(it.Member(), score, metres) {
						return
					}
				}
			}
		}
	}
}

// searchPack reads the listpack once for all ranges.
func (s *GeoShape) searchPack(z *SortedSet, ranges []GeoRange, box geoBox, fn func(member []byte, score, metres float64) bool) {
	type candidate struct {
		at    int
		score float64
	}
	var room [128]candidate
	candidates := room[:0]
	ahead := append(make([]GeoRange, 0, 9), ranges...) // those that the ascending scores have not passed
	slices.SortFunc(ahead, func(a, b GeoRange) int { return cmp.Compare(a.Min, b.Min) })
	for at, end := z.pack.First(), z.pack.End(); at != end && len(ahead) > 0; {
		next := z.pack.Next(at)
		score := z.scoreAt(next)
		for len(ahead) > 0 && score >= ahead[0].Max {
			ahead = ahead[1:]
		}
		if len(ahead) > 0 && score >= ahead[0].Min && box.contains(GeoPointOf(score)) {
			candidates = append(candidates, candidate{at, score})
		}
		at = z.pack.Next(next)
	}
	var member, digits []byte
	for _, r := range ranges {
		for _, c := range candidates {
			if c.score < r.Min || c.score >= r.Max {
				continue
			}
			if metres, within := s.Distance(GeoPointOf(c.score)); within {
				member, digits = textOf(z.pack.Get(c.at), digits)
				if !fn(member, c.score, metres) {
					return
				}
			}
		}
	}
}

// geoBox is a region that contains a shape. It rules out most points without trigonometry.
type geoBox struct {
	center     GeoPoint
	dLon, dLat float64 // the largest differences from center, in degrees
}

func (b *geoBox) contains(p GeoPoint) bool {
	dLon := math.Abs(p.Lon - b.center.Lon)
	return math.Abs(p.Lat-b.center.Lat) <= b.dLat && (dLon <= b.dLon || 360-dLon <= b.dLon)
}

// geoBounds is a range of the smallest cells along one coordinate, in the even bits of a score. It rules out most points
// without decoding them.
type geoBounds struct{ lowest, highest uint64 }

func (b geoBounds) contain(bits uint64) bool {
	return bits&0x5555555555555555-b.lowest <= b.highest-b.lowest
}

// cellBounds returns bounds that include all of the box. A coordinate in which the box reaches the edge of the map is unbounded.
func (b *geoBox) cellBounds() (lats, lons geoBounds) {
	bounds := func(center, distance, most float64) geoBounds {
		if !(math.Abs(center)+distance < most) {
			return geoBounds{0, math.MaxUint64}
		}
		cell := func(at float64) uint64 { return spread(uint32((at + most) / (most + most) * (1 << geoSteps))) }
		return geoBounds{cell(center - distance), cell(center + distance)}
	}
	return bounds(b.center.Lat, b.dLat, GeoLatMax), bounds(b.center.Lon, b.dLon, GeoLonMax)
}

func (s *GeoShape) boundingBox() geoBox {
	// The margin is far above the rounding errors here and in Distance.
	widen := func(radians float64) float64 { return radians/degree*(1+1e-6) + 1e-9 }
	box := geoBox{s.Center, math.Inf(1), math.Inf(1)}
	lat := math.Abs(s.Center.Lat) * degree
	north, east := s.Radius*s.Unit/earthRadius, s.Radius*s.Unit/earthRadius // as angles
	if s.Box {
		north, east = s.Height*s.Unit/2/earthRadius, s.Width*s.Unit/2/earthRadius
	}
	if s.corners != nil || !(north < 1 && east < 1) {
		return box
	}
	box.dLat = widen(north)
	// The haversine formula gives sin(distance/2) >= cos(highest latitude) * sin(difference in longitude/2).
	if highest := lat + north; highest < math.Pi/2 {
		if sine := math.Sin(east/2) / math.Cos(highest); sine < 0.9 {
			box.dLon = widen(2 * math.Asin(sine))
		}
	}
	return box
}
