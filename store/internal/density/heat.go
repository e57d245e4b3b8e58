package density

// The model knows only the mean hit rate of a cell, which is far too low for a large key that gets much of the traffic. The hit
// counts above exactHits therefore hold a key's heat: the logarithm of its recent hits. A hit raises it with a probability that
// falls by a factor of 1<<heatBits per level, and it drops by one level in every epoch.
const (
	exactHits  = 8
	heatBits   = 3
	epochTicks = turnoverTicks / 4
	minHeat    = 3 // a few hits can reach the lower levels by chance
)

func heat(stamp uint32) uint32 { return max(stamp>>timeBits&maxHits, exactHits) - exactHits }

// cooled returns the hit count of a stamp at t.
func (t Time) cooled(stamp uint32) uint32 {
	epochs := (stamp%epochTicks + t.age(stamp)) / epochTicks
	return stamp>>timeBits&maxHits - min(heat(stamp), epochs)
}

// counted returns a stamp after one more hit.
func (log *Log) counted(stamp uint32) uint32 {
	log.random = log.random*6364136223846793005 + 1442695040888963407
	if stamp>>timeBits < maxHits && log.random>>(64-heatBits*heat(stamp)) == 0 {
		stamp += 1 << timeBits
	}
	return stamp
}

// ownRate returns the hits per tick of a hot key that is still in use, and 0 for other keys.
func ownRate(stamp, age uint32) float32 {
	if heat(stamp) < minHeat || age >= epochTicks {
		return 0
	}
	return float32(int(1)<<(heatBits*heat(stamp))) / epochTicks
}
