package archive

import (
	"context"
	"time"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// slotOf returns the slot in which the shard had a key. After a failover, a replica can receive a key of a new group before it
// learns that the proposal was committed.
func (s *shardContents) slotOf(key []byte) slot.Slot {
	at := s.groups.Groups.Of(key)
	if change := s.groups.Change; change != nil && !s.slots.Has(at) && s.slots.Has(change.Groups.Of(key)) {
		return change.Groups.Of(key)
	}
	return at
}

func (c *Contents) addSize(at slot.Slot, rec *rdb.Record, nowMs int64) {
	if rec.ExpireAt == 0 || rec.ExpireAt > nowMs {
		added := keySizes{float64(Footprint(rec)), float64(Saving(&c.compression, rec)), rec.Size}
		c.addToSlot(at, added)
		if c.byDatabase == nil {
			c.byDatabase = map[databaseSlot]keySizes{}
		}
		place := databaseSlot{rec.DB, at, rec.Blessed}
		before := c.byDatabase[place]
		c.byDatabase[place] = keySizes{before.bytes + added.bytes, before.savings + added.savings, max(before.largest, added.largest)}
	}
}

func (c *Contents) addToSlot(at slot.Slot, added keySizes) {
	c.SlotBytes[at] = max(c.SlotBytes[at], slotFootprint) + added.bytes
	c.SlotSavings[at] += added.savings
	c.SlotLargest[at] = max(c.SlotLargest[at], added.largest)
}

// SizeBy computes SlotBytes for a cluster with these key groups. It reads the files again if the groups differ from the last ones.
func (c *Contents) SizeBy(ctx context.Context, groups *slot.Groups) error {
	if groups.Equal(c.sizedBy) && !c.resize {
		return nil
	}
	c.sizedBy, c.SlotBytes, c.SlotSavings = groups, [slot.Count]float64{}, [slot.Count]float64{}
	c.SlotLargest, c.IndexBytes, c.byDatabase, c.resize = [slot.Count]int64{}, nil, nil, false
	now := time.Now().UnixMilli()
	return c.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		c.addSize(groups.Of(rec.Key), rec, now)
		return nil
	})
}

// SizedBy returns the key groups that SlotBytes assumes.
func (c *Contents) SizedBy() *slot.Groups { return c.sizedBy }
