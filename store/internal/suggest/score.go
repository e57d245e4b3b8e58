package suggest

import "math"

const (
	// exactWeight replaces the weight of the entry whose text is the folded prefix.
	exactWeight = 1 << 31
	// editFactor is e^-2. It scales the score of an entry that matches only after an edit of the prefix.
	editFactor = 0.1353352832366127
	// shortPrefixBytes is the longest prefix for which a summary has the best score itself. It covers one letter of any common script.
	shortPrefixBytes = 3
)

// roots has the square root of each index. Immutable.
var roots = func() (table [maxTextChars + 2]float64) {
	for i := range table {
		table[i] = math.Sqrt(float64(i))
	}
	return table
}()

// scorer has what a score depends on, besides the entry.
type scorer struct {
	prefixBytes int // at most MaxPrefixBytes
	edited      bool
}

// score follows RediSearch, which compares the characters of an entry with the bytes of the prefix, and rounds after each operation.
func (s scorer) score(weight float32, chars uint8) float32 {
	if s.edited {
		weight = float32(float64(weight) * editFactor)
	}
	return float32(float64(weight) / roots[1+s.distance(chars)])
}

func (s scorer) distance(chars uint8) int {
	return max(int(chars)-s.prefixBytes, s.prefixBytes-int(chars))
}

// summary bounds the scores of one or more entries.
type summary struct {
	best               [shortPrefixBytes]float32 // the highest score for a prefix of 1, 2, ... bytes without an edit
	maxWeight          float32
	minChars, maxChars uint8
}

// summarize returns the summary of a leaf. REQUIRES: slots is not empty.
func summarize(slots []slot) summary {
	lowest := float32(math.Inf(-1))
	all := summary{best: [...]float32{lowest, lowest, lowest}, maxWeight: lowest, minChars: maxTextChars}
	for i := range slots {
		weight, chars := slots[i].weight, slots[i].chars()
		all.maxWeight, all.minChars, all.maxChars = higher(all.maxWeight, weight), min(all.minChars, chars), max(all.maxChars, chars)
		for p := range all.best {
			all.best[p] = higher(all.best[p], scorer{prefixBytes: p + 1}.score(weight, chars))
		}
	}
	return all
}

func (s *summary) include(other *summary) {
	s.maxWeight, s.minChars, s.maxChars = higher(s.maxWeight, other.maxWeight), min(s.minChars, other.minChars), max(s.maxChars, other.maxChars)
	for p := range s.best {
		s.best[p] = higher(s.best[p], other.best[p])
	}
}

// higher is faster than max, which has to handle NaN and the sign of zero.
func higher(a, b float32) float32 {
	if b > a {
		return b
	}
	return a
}

// bound returns a score that no entry of a summary exceeds.
func (s scorer) bound(of *summary) float32 {
	if !s.edited && 1 <= s.prefixBytes && s.prefixBytes <= shortPrefixBytes {
		return of.best[s.prefixBytes-1]
	}
	if of.maxWeight < 0 { // a negative score is highest at the greatest distance
		return higher(s.score(of.maxWeight, of.minChars), s.score(of.maxWeight, of.maxChars))
	}
	nearest := min(max(uint8(s.prefixBytes), of.minChars), of.maxChars)
	bound := s.score(of.maxWeight, nearest)

	// That bound is loose if the heaviest entry is long. best[0] is the highest weight/sqrt(chars), and an entry's score is its own such
	// quotient times sqrt(chars/(1+distance)), a factor that is greatest at the nearest length.
	const (
		roundingMargin = 1 + 1.0/(1<<20)
		leastPrecise   = 1e-30 // the margin does not cover the rounding of subnormal numbers
	)
	if s.prefixBytes == 0 || of.best[0] < leastPrecise {
		return bound
	}
	scaled := float64(of.best[0]) * roundingMargin * roots[nearest] / roots[1+s.distance(nearest)]
	if s.edited {
		scaled *= editFactor
	}
	if scaled < float64(bound) {
		return float32(scaled)
	}
	return bound
}

// order is the place of a match in a result. The lowest comes first: it has the highest score, and among equal scores the lowest rank.
type order uint64

func orderOf(score float32, rank uint32) order {
	if score == 0 {
		score = 0 // -0 has other bits
	}
	return order(descending(math.Float32bits(score)))<<32 | order(rank)
}

func (o order) score() float32 { return math.Float32frombits(descending(uint32(o >> 32))) }
func (o order) rank() uint32   { return uint32(o) }

// descending maps the bits of floats to integers that sort in the opposite order. It is its own inverse.
func descending(bits uint32) uint32 { return bits ^ ^uint32(int32(bits)>>31)>>1 }
