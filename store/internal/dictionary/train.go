package dictionary

import "encoding/binary"

const (
	dictionaryBytes = 32 << 10
	contentBytes    = dictionaryBytes - 16 // S2 copies content that has less spare capacity

	gramBytes = 8
	gramBits  = 20
)

// gramSet is an approximate set of substrings of gramBytes bytes.
type gramSet [1 << gramBits / 64]uint64

func (s *gramSet) has(gram uint64) bool { return s[gram/64]>>(gram%64)&1 != 0 }
func (s *gramSet) add(gram uint64)      { s[gram/64] |= 1 << (gram % 64) }

func gramAt(text []byte, i int) uint64 {
	return binary.LittleEndian.Uint64(text[i:]) * 0x9e3779b97f4a7c15 >> (64 - gramBits)
}

// train builds a dictionary from whole samples, or returns nil if they have too little in common.
//
// The core of a dictionary has one sample of each kind of value. The next dictionary inherits it, so that kinds which are written
// in turn end up in one dictionary. Further samples fill the remaining space with common field values.
func train(samples, inherited [][]byte) (content []byte, core [][]byte) {
	seen, repeated := new(gramSet), new(gramSet)
	for _, sample := range samples {
		for i := range len(sample) - gramBytes {
			if gram := gramAt(sample, i); seen.has(gram) {
				repeated.add(gram)
			} else {
				seen.add(gram)
			}
		}
	}
	covered := seen
	clear(covered[:])
	// share returns the fraction of a sample's substrings that match.
	share := func(sample []byte, match func(gram uint64) bool) float64 {
		const stride = 3
		n := 0
		for i := 0; i < len(sample)-gramBytes; i += stride {
			if match(gramAt(sample, i)) {
				n += stride
			}
		}
		return float64(n) / float64(len(sample))
	}
	content = make([]byte, 0, dictionaryBytes)
	addCore := func(sample []byte) {
		content = append(content, sample...)
		core = append(core, content[len(content)-len(sample):])
		for i := range len(sample) - gramBytes {
			covered.add(gramAt(sample, i))
		}
	}
	const useful = 0.15 // well above the false positives of a gramSet
	missing := func(gram uint64) bool { return repeated.has(gram) && !covered.has(gram) }
	var rest [][]byte
	for _, sample := range samples {
		if len(content)+len(sample) <= contentBytes && share(sample, missing) > useful {
			addCore(sample)
		} else {
			rest = append(rest, sample)
		}
	}
	if core == nil {
		return nil, nil
	}
	for _, sample := range inherited {
		if len(content)+len(sample) <= contentBytes && share(sample, covered.has) < 0.4 {
			addCore(sample)
		}
	}
	for _, sample := range rest {
		if len(content)+len(sample) <= contentBytes && share(sample, repeated.has) > useful {
			content = append(content, sample...)
		}
	}
	return content, core
}
