package sim

import "slices"

// This file models the endpoint's validated reads.

// readRule names a rule of validated reads, for ablation.
type readRule uint8

const (
	readComparesVersions readRule = iota + 1
	readRespectsHolds
)

// version models the version request of a link.
func (s *server) version(key int) (_ uint64, ok bool) {
	u, w := s.units, s.p.w
	if u == nil || !u.Serves(w.slotOf(key)) || s.p.view.Opened.Has(w.slotOf(key)) || s.state.Admission.Loading {
		return 0, false
	}
	for _, l := range u.locks {
		if l.Exclusive && slices.Contains(l.Slots, w.slotOf(key)) && w.p.ablateRead != readRespectsHolds {
			return 0, false
		}
	}
	return s.routeChanges + uint64(s.d.generation) + s.d.versions[key], true
}

// startRead reads keys with their versions, and then asks for the versions again. A read that fails ends without a result.
func (w *World) startRead(from *server, keys []int) {
	o, pending := w.history.begin(w.now), 2*len(keys)
	var second []func()
	for _, key := range keys {
		owner, _ := unitNetwork{from}.Owner(w.slotOf(key))
		p := w.byIP(owner.Node)
		if p == nil || !p.up || p.foreign() {
			return
		}
		to := p.srv
		var first uint64
		second = append(second, func() {
			w.carry(from, to, func() {
				if now, ok := to.version(key); !ok || now != first && w.p.ablateRead != readComparesVersions {
					return
				}
				pending--
				if pending == 0 {
					o.ended = w.now
					w.counts.ValidatedReads++
				}
			})
		})
		received := func(a answer) {
			if a.v != vDone {
				return
			}
			o.reads = append(o.reads, op{key: key, val: a.val})
			pending--
			if pending == len(keys) {
				for _, validate := range second {
					validate()
				}
			}
		}
		from.whenRunning(w.unitFaults.in(0, w.p.T/10), func() { // links have different backlogs
			w.carry(from, to, func() {
				var ok bool
				first, ok = to.version(key)
				if ok {
					to.handle(request{key: key, answer: func(a answer) { w.carry(to, from, func() { received(a) }) }})
				}
			})
		})
	}
}

// runRuns starts a read on a random node from time to time, until the cluster is healed.
func (w *World) runRuns(r *rng) {
	if w.phase == healed {
		return
	}
	if p := pick(r, w.members()...); p.data.answers() && p.view != nil && p.view.Cluster == w.home {
		w.startRead(p.srv, w.drawKeys(r))
	}
	w.at(r.in(w.p.T/50, w.p.T/10), func() { w.runRuns(r) })
}
