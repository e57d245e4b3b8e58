package health

import (
	"cmp"
	"slices"
	"time"
)

// observerSkewLimit is larger than clockSkewLimit, because the tools also run on laptops.
const observerSkewLimit = 2 * time.Second

// Clock bounds how far a member's clock is ahead of the observer's. The round trip of the measurement separates the bounds.
type Clock struct {
	ID, Addr    string
	Least, Most time.Duration
}

// MeasureClock takes the time in a member's reply to a request that was sent at sent and took roundTrip.
func MeasureClock(id, addr string, reply, sent time.Time, roundTrip time.Duration) Clock {
	return Clock{id, addr, reply.Sub(sent) - roundTrip, reply.Sub(sent)}
}

// from returns the least difference between the clock and one with the given offset. It is positive if c is ahead.
func (c Clock) from(offset time.Duration) time.Duration {
	return min(max(offset, c.Least), c.Most) - offset
}

// mayBeNear reports whether the clock may be at most clockSkewLimit before offset.
func (c Clock) mayBeNear(offset time.Duration) bool {
	return c.Least <= offset && offset < c.Most+clockSkewLimit
}

// largestAgreement returns the largest set of clocks that may agree. Of several, it prefers the one closest to the observer's.
func largestAgreement(clocks []Clock) (best []Clock) {
	byDistance := slices.SortedStableFunc(slices.Values(clocks), func(a, b Clock) int { return cmp.Compare(a.Least.Abs(), b.Least.Abs()) })
	for _, candidate := range byDistance {
		group := slices.DeleteFunc(slices.Clone(clocks), func(c Clock) bool { return !c.mayBeNear(candidate.Least) })
		if len(group) > len(best) {
			best = group
		}
	}
	return best
}

// JudgeClocks names the members whose clocks differ from those of the others, and says if all differ from the observer's.
func JudgeClocks(clocks []Clock) (found []Finding) {
	if len(clocks) == 0 {
		return nil
	}
	group := largestAgreement(clocks)
	latest := slices.MaxFunc(group, func(a, b Clock) int { return cmp.Compare(a.Least, b.Least) }).Least
	earliest := slices.MinFunc(group, func(a, b Clock) int { return cmp.Compare(a.Most, b.Most) }).Most
	const advice = "Synchronize the clocks. A primary whose clock is ahead expires keys early, on its replicas too."
	for _, c := range clocks {
		if !slices.Contains(group, c) {
			skew := cmp.Or(max(c.from(earliest), 0), c.from(latest))
			found = append(found, ClockSkew.Findingf(c.ID, "the clock of %s is %s those of the other nodes", c.Addr, describeSkew(skew)).advise(advice))
		}
	}
	if !slices.ContainsFunc(clocks, func(c Clock) bool { return c.from(0).Abs() < observerSkewLimit }) {
		found = append(found, ClockSkew.Findingf("", "the clocks of all nodes differ from this machine's; that of %s is %s it",
			group[0].Addr, describeSkew(group[0].from(0))).advise(advice))
	}
	return found
}

func describeSkew(d time.Duration) string {
	size := d.Abs().Round(100 * time.Millisecond)
	if size >= 10*time.Second {
		size = size.Round(time.Second)
	}
	if d > 0 {
		return size.String() + " ahead of"
	}
	return size.String() + " behind"
}
