package value

import "math"

// PreciseDistance is the distance that Distance reports, computed with correctly rounded trigonometric functions. Package math
// often differs from the C library in the last bit, which shows when a distance is stored as a score.
func (s *GeoShape) PreciseDistance(p GeoPoint) float64 {
	from := s.Center
	if s.corners != nil {
		from = s.middle
	}
	// The conversions prevent fused multiply-adds.
	v := wideSin((float64(p.Lon*degree) - float64(from.Lon*degree)) / 2).hi
	if v == 0 {
		return latDistance(from.Lat, p.Lat)
	}
	latA, latB := float64(from.Lat*degree), float64(p.Lat*degree)
	u := wideSin((latB - latA) / 2).hi
	h := float64(u*u) + float64(wideCos(latA).hi*wideCos(latB).hi*v*v)
	return 2.0 * earthRadius * preciseAsin(math.Sqrt(h))
}

// wide is a double-double number: hi is the nearest float64 and lo the remainder.
type wide struct{ hi, lo float64 }

func twoSum(a, b float64) wide {
	sum := a + b
	rounded := sum - a
	return wide{sum, (a - (sum - rounded)) + (b - rounded)}
}

func (a wide) add(b wide) wide {
	sum := twoSum(a.hi, b.hi)
	return twoSum(sum.hi, sum.lo+a.lo+b.lo)
}

func (a wide) mul(b float64) wide {
	product := float64(a.hi * b)
	return twoSum(product, math.FMA(a.hi, b, -product)+float64(a.lo*b))
}

func (a wide) div(b float64) wide {
	quotient := a.hi / b
	return twoSum(quotient, (math.FMA(-quotient, b, a.hi)+a.lo)/b)
}

func wideSin(x float64) wide { return taylor(x, wide{hi: x}, 1) }
func wideCos(x float64) wide { return taylor(x, wide{hi: 1}, 0) }

// taylor sums the series of the sine or cosine from its first term, which has the given power. REQUIRES: |x| <= π.
func taylor(x float64, term wide, power float64) wide {
	sum := term
	for ; math.Abs(term.hi) > 0x1p-70*math.Abs(sum.hi); power += 2 {
		term = term.mul(x).mul(-x).div((power + 1) * (power + 2))
		sum = sum.add(term)
	}
	return sum
}

// preciseAsin refines math.Asin with one Newton step. REQUIRES: x >= 0.
func preciseAsin(x float64) float64 {
	if x >= 1 {
		return math.Pi / 2
	}
	y := math.Asin(x)
	return y - wideSin(y).add(wide{hi: -x}).hi/math.Cos(y)
}
