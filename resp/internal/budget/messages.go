package budget

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

// maxBlock bounds a block of several messages. The blocks of a topic double in size up to it, so that an idle topic takes little memory.
const maxBlock = 64 << 10

// Topic identifies a series of messages that the same listeners receive. A listener that refers to a block therefore needs most of it.
type Topic struct {
	ID    uintptr
	Proto int
	Kind  Kind
}

// Kind is the cause of a message.
type Kind uint8

const (
	Push   Kind = iota // another client's command
	Notice             // eviction
	Reply              // the client's own request
)

// messages holds the messages that listeners have yet to receive.
type messages struct {
	mu   sync.Mutex
	open map[Topic]*Block // guarded by mu; the block that takes the next message, while it has references
}

// Block holds consecutive messages of a topic, and counts once for all listeners. It implements resp.Loan.
type Block struct {
	budget *Budget // immutable
	topic  Topic   // immutable
	size   int64   // immutable

	references atomic.Int64 // rises only under messages.mu
	bytes      []byte       // guarded by messages.mu; never reallocated
	last       []byte       // guarded by messages.mu; the argument of Share that is at the end of bytes
}

// Share returns the bytes of message in a block, with one reference to the block. Consecutive calls for one message return the same
// bytes. message must never change.
func (b *Budget) Share(topic Topic, message []byte) ([]byte, *Block) {
	all := &b.messages
	all.mu.Lock()
	defer all.mu.Unlock()
	k := all.open[topic]
	switch {
	case k != nil && &k.last[0] == &message[0]:
	case k != nil && cap(k.bytes)-len(k.bytes) >= len(message):
		k.bytes = append(k.bytes, message...)
	default:
		k = b.newBlock(topic, message, k)
		if all.open == nil {
			all.open = map[Topic]*Block{}
		}
		all.open[topic] = k
	}
	k.last = message
	k.references.Add(1)
	end := len(k.bytes)
	return k.bytes[end-len(message) : end : end], k
}

// newBlock returns a block with one message. previous may be nil.
func (b *Budget) newBlock(topic Topic, message []byte, previous *Block) *Block {
	k := &Block{budget: b, topic: topic, bytes: message[:len(message):len(message)]}
	if previous != nil && len(message) <= maxBlock/8 { // a longer message would leave much of the block unused
		k.bytes = append(make([]byte, 0, min(2*max(cap(previous.bytes), len(message)), maxBlock)), message...)
	}
	k.size = int64(cap(k.bytes))
	k.charge(k.size)
	return k
}

func (k *Block) charge(n int64) {
	k.budget.working.Add(n)
	if k.topic.Kind != Reply {
		k.budget.pushed.Add(n)
	}
	if k.topic.Kind == Notice {
		k.budget.notices.Add(n)
	}
}

// Join returns first and next as one slice if next directly follows first in the block, and then ends the reference of next.
func (k *Block) Join(first, next []byte) (joined []byte, ok bool) {
	start := unsafe.SliceData(first)
	if uintptr(unsafe.Pointer(start))+uintptr(len(first)) != uintptr(unsafe.Pointer(unsafe.SliceData(next))) {
		return nil, false
	}
	k.references.Add(-1)
	return unsafe.Slice(start, len(first)+len(next)), true
}

// Return ends a reference.
func (k *Block) Return() {
	all := &k.budget.messages
	all.mu.Lock()
	defer all.mu.Unlock()
	if k.references.Add(-1) > 0 {
		return
	}
	k.charge(-k.size)
	if all.open[k.topic] == k {
		delete(all.open, k.topic)
	}
}
