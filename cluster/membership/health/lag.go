package health

import (
	"slices"
	"time"
)

// lagSamples bounds the memory of a LagMeter.
const lagSamples = 64

// LagMeter finds out on a primary whether its best replica is too far behind for a handover. One goroutine owns it.
type LagMeter struct {
	unapplied []offsetAt // past offsets of the primary that the replica has not reached, oldest first
	behindAt  time.Time  // since when the lag exceeds the limit; zero if it does not
}

type offsetAt struct {
	offset int64
	at     time.Time
}

// Sample records the offsets of the primary and the replica. It returns for how long the lag has exceeded limit.
func (m *LagMeter) Sample(own, replica int64, limit time.Duration, now time.Time) time.Duration {
	if n := len(m.unapplied); n == 0 || now.Sub(m.unapplied[n-1].at) >= limit/lagSamples {
		m.unapplied = append(m.unapplied, offsetAt{own, now})
	}
	m.unapplied = slices.DeleteFunc(m.unapplied, func(s offsetAt) bool { return s.offset <= replica || s.offset > own })
	for len(m.unapplied) > 1 && now.Sub(m.unapplied[1].at) > limit {
		m.unapplied = m.unapplied[1:]
	}
	if len(m.unapplied) == 0 || now.Sub(m.unapplied[0].at) <= limit {
		m.behindAt = time.Time{}
		return 0
	}
	if m.behindAt.IsZero() {
		m.behindAt = now
	}
	return now.Sub(m.behindAt)
}

func (m *Member) lag() []Finding {
	if !m.report().ReplicasBehind {
		return nil
	}
	return []Finding{ReplicasBehind.Findingf(m.ID, "every replica that could replace %s is too far behind for a handover", m.Addr).
		advise("Do not stop %s yet. Check the load and the network of its replicas; INFO replication shows their offsets.", m.Addr)}
}
