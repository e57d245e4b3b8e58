package endpoint

import "slices"

// maxHeldLinks bounds the links of one loop and node on which requests wait for held slots. Further requests poll.
const maxHeldLinks = 32

// heldLink returns a link on which r waits only behind requests for its own slot, or nil if all links are taken.
func (p *peer) heldLink(r *request) *link {
	i := slices.IndexFunc(p.held, func(k *link) bool {
		return k.sent.len() > 0 && k.sent.at(0).slot == r.slot && slices.Equal(k.sent.at(0).slots, r.slots)
	})
	if i < 0 {
		i = slices.IndexFunc(p.held, func(k *link) bool { return k.sent.len() == 0 })
	}
	if i < 0 {
		i = len(p.held)
		if i == maxHeldLinks {
			return nil
		}
		p.held = append(p.held, p.newLink(true))
	}
	return p.held[i]
}
