package blocking

import (
	"unsafe"
)

// Memory estimates for blocked clients, in bytes.
const (
	wordBytes       = int64(unsafe.Sizeof([]byte{}) + unsafe.Sizeof(place{}) + 4) // a word of the call, which may be an awaited key
	ticketBytes     = int64(unsafe.Sizeof(Ticket{})) + 160                        // with its timer
	queueBytes      = int64(unsafe.Sizeof(queue{})) + 24                          // with its place in stripeWaiters.queues and an awaited id
	extraClassBytes = int64(unsafe.Sizeof(extraClass{})) + 192                    // with its place in stripeWaiters.classes and in a classHeap
)

// Bytes is the memory of a ticket, which may be nil.
func (t *Ticket) Bytes() int64 {
	if t == nil {
		return 0
	}
	return ticketBytes + t.bytes + CallBytes(t.Argv)
}

// ParkBytes is the size of the ticket of a call that is the first to wait for each of its keys.
func ParkBytes(argv, keys [][]byte) int64 {
	n := ticketBytes + CallBytes(argv)
	for _, key := range keys {
		n += queueBytes + int64(len(key))
	}
	return n
}

// CallBytes estimates the memory of a stored call.
func CallBytes(argv [][]byte) int64 {
	n := wordBytes * int64(len(argv))
	for _, word := range argv {
		n += int64(len(word))
	}
	return n
}
