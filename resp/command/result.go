package command

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// How commands of several families end that keep their result under a key.

// StoreZSet makes key hold z, whatever it held, publishes event and answers how many members
// that is. Without a member the key is deleted.
func (c *Ctx) StoreZSet(key []byte, z *value.SortedSet, event string) {
	n := z.Len()
	if n == 0 {
		c.storeNothing(key)
		return
	}
	var existed bool
	if large := z.Large(); large != nil {
		existed = c.Txn.SetObject(key, large, store.NoExpire)
	} else {
		existed = c.Txn.SetPayload(key, value.ZSet, value.Listpack, z.Payload(), store.NoExpire)
		c.Scratch = z.Payload()
	}
	c.NotifyStored(EventZSet, event, key, existed)
	c.Out.Int(int64(n))
}

// PropagateZSet has replicas get the result z that StoreZSet is about to store, in place of a call that others than the newest
// servers would refuse.
func (c *Ctx) PropagateZSet(key []byte, z *value.SortedSet) {
	const pairs = 1000 // in one call
	c.PropagateAs([]byte("DEL"), key)
	zadd := [][]byte{[]byte("ZADD"), key}
	it := z.From(0, false)
	for it.Next() {
		zadd = append(zadd, resp.AppendDouble(nil, it.Score()), slices.Clone(it.Member()))
		if len(zadd) == 2+2*pairs {
			c.PropagateAs(zadd...)
			zadd = zadd[:2]
		}
	}
	if len(zadd) > 2 {
		c.PropagateAs(zadd...)
	}
}

// StoreList is StoreZSet for a list.
func (c *Ctx) StoreList(key []byte, q *value.Sequence, event string) {
	n := q.Len()
	if n == 0 {
		c.storeNothing(key)
		return
	}
	var existed bool
	if large := q.Large(); large != nil {
		existed = c.Txn.SetObject(key, large, store.NoExpire)
	} else {
		existed = c.Txn.SetPayload(key, value.List, value.Listpack, q.Payload(), store.NoExpire)
	}
	c.NotifyStored(EventList, event, key, existed)
	c.Out.Int(int64(n))
}

// storeNothing is the end without a result.
func (c *Ctx) storeNothing(key []byte) {
	if c.Txn.Delete(key) {
		c.Notify(EventGeneric, "del", key)
	}
	c.Out.Int(0)
}

// Handler is the handler of the entry called name, for a family that carries calls out by it.
func Handler(entries []Command, name string) func(*Ctx) {
	for i := range entries {
		if entries[i].Name == name {
			return entries[i].Run
		}
	}
	panic("command: no entry " + name)
}
