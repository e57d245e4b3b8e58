package stream

import "unsafe"

// The methods in this file predict how much a change adds to the memory of a group. Sizes on the Go heap include the reserve of
// one half that the store counts for the garbage collector.

const (
	pendingEntryBytes    = int64(unsafe.Sizeof(Pending{}) + unsafe.Sizeof(ID{}) + 4) // with its part of two page headers
	redeliveryEntryBytes = 2 * int64(unsafe.Sizeof(pair[ID]{})) * 3 / 2
	consumerSlotBytes    = 12 // in Group.slots and Group.order
)

// PendingEntryBytes is the cost of one more pending entry.
func (g *Group) PendingEntryBytes() int64 {
	if g.redelivery != nil {
		return pendingEntryBytes + redeliveryEntryBytes
	}
	return pendingEntryBytes
}

// ConsumerBytes is the cost of a new consumer.
func (*Group) ConsumerBytes(name []byte) int64 {
	return (int64(unsafe.Sizeof(Consumer{})) + consumerSlotBytes + int64(len(name))) * 3 / 2
}

// RedeliveryGrowth is the cost of the index that the first Release or Claimable builds, or 0 if it exists.
func (g *Group) RedeliveryGrowth() int64 {
	if g.redelivery != nil {
		return 0
	}
	return int64(g.pel.n) * redeliveryEntryBytes
}
