package glob

const (
	// byteValues is also the number of places that search tries first, because they cost as much as the table of searchInParallel.
	byteValues = 256
	// shortPart is the size of a part that costs no more at each place than searchInParallel does.
	shortPart = 16
)

// searchInParallel is search by the shift-and algorithm. Bit i of its state says that the first i+1 elements end at the current byte.
func searchInParallel(part string, width int, name string, fold bool) (rest string, ok bool) {
	words := (width + 63) / 64
	accepts := make([]uint64, byteValues*words)
	for c := range byteValues {
		for i, p := 0, 0; i < width; i++ {
			p, ok = element(part, p, byte(c), fold)
			if ok {
				accepts[c*words+i/64] |= 1 << (i % 64)
			}
		}
	}
	state := make([]uint64, words)
	for n := range len(name) {
		carry := uint64(1)
		for i, accepted := range accepts[int(name[n])*words:][:words] {
			state[i], carry = (state[i]<<1|carry)&accepted, state[i]>>63
		}
		if state[words-1]>>((width-1)%64)&1 != 0 {
			return name[n+1:], true
		}
	}
	return "", false
}
