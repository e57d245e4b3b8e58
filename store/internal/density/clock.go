package density

import (
	"math/bits"
	"slices"
	"sort"
)

// A stamp is the 24-bit access clock of a key: a count of hits (see exactHits) above the time of the last access.
//
// Time is counted in ticks. A tick passes every second, and turnoverTicks more pass while a cache evicts as many keys as it holds. The
// resolution therefore suits any size and load. The time wraps after 12 days or 512 turnovers; a key that stays idle for that long
// appears young for a small part of each cycle.
const (
	timeBits      = 20
	timeMask      = 1<<timeBits - 1
	maxHits       = 15
	turnoverTicks = 2048
	// maxAge leaves room for stamps that lie in the future, because event loops read the time at different moments.
	maxAge = timeMask - 1024

	maxCheckpoints = 256
)

// A cell groups the keys whose hit counts lie in the same octave and whose ages lie in the same half octave.
const (
	classes = 5
	ages    = 2 * (timeBits - 1)
	cells   = classes * ages
)

func cellOf(stamp, age uint32) int {
	octave := bits.Len32(age+2) - 2
	return bits.Len32(stamp>>timeBits&maxHits)*ages + 2*octave + int((age+2)>>octave&1)
}

// Time is a number of ticks.
type Time int64

// Now returns the time at a Unix time in milliseconds.
func (m *Model) Now(nowMs int64) Time { return Time(nowMs/1000 + m.evictionTicks.Load()) }

// Stamp returns the stamp of a key that is written at t. old is its previous stamp, or 0.
func (t Time) Stamp(old uint32) uint32 { return t.cooled(old)<<timeBits | uint32(t)&timeMask }

func (t Time) age(stamp uint32) uint32 {
	if age := (uint32(t) - stamp) & timeMask; age <= maxAge {
		return age
	}
	return 0
}

// checkpoint is Model.evictionTicks at the start of a second with evictions. Checkpoints convert between ticks and seconds.
type checkpoint struct{ second, ticks int64 }

// checkpointLocked records the current second, and thins out older ones. REQUIRES: m.mu.
func (m *Model) checkpointLocked(second int64) {
	old := *m.checkpoints.Load()
	if len(old) > 0 && old[len(old)-1].second >= second {
		return
	}
	all := slices.Concat(old, []checkpoint{{second, m.evictionTicks.Load()}})
	if len(all) > maxCheckpoints {
		gap := func(i int) float64 { return float64(all[i+1].second-all[i-1].second) / float64(second-all[i].second) }
		densest := 1
		for i := 2; i < len(all)-1; i++ {
			if gap(i) < gap(densest) {
				densest = i
			}
		}
		all = slices.Delete(all, densest, densest+1)
	}
	m.checkpoints.Store(&all)
}

// ticksAt returns the eviction ticks at the first checkpoint that matches, or the current ones, and the second of the one before.
func (m *Model) ticksAt(match func(checkpoint) bool) (ticks, previous int64) {
	all := *m.checkpoints.Load()
	i := sort.Search(len(all), func(i int) bool { return match(all[i]) })
	ticks = m.evictionTicks.Load()
	if i < len(all) {
		ticks = all[i].ticks
	}
	if i == 0 {
		return ticks, -maxAge
	}
	return ticks, all[i-1].second
}

// IdleSeconds returns the time since a key's last access. After minutes of eviction, it is accurate to about a tenth.
func (m *Model) IdleSeconds(stamp uint32, nowMs int64) int64 {
	now := m.Now(nowMs)
	then := int64(now) - int64(now.age(stamp))
	ticks, earliest := m.ticksAt(func(c checkpoint) bool { return c.second+c.ticks > then })
	return max(nowMs/1000-max(then-ticks, earliest), 0)
}

// IdleStamp is the inverse of IdleSeconds. It limits the age so that the key does not appear young soon.
func (m *Model) IdleStamp(seconds, nowMs int64) uint32 {
	second := nowMs/1000 - seconds
	ticks, _ := m.ticksAt(func(c checkpoint) bool { return c.second >= second })
	return max(Time(second+ticks), m.Now(nowMs)-maxAge*3/4).Stamp(0)
}
