package admin

import (
	"context"
	"strconv"
)

// warnOfMultiSlotUnits warns before a cluster of one shard is split, if endpoint clients have relied on there being one.
func (p *Plan[T]) warnOfMultiSlotUnits(ctx context.Context, c *cluster) {
	shards := 0
	for i := range c.nodes {
		if !c.nodes[i].Slots.Empty() {
			shards++
		}
	}
	if shards != 1 {
		return
	}
	var units int64
	for _, r := range c.remotes {
		if info, err := r.info(ctx, "INFO", "endpoint"); err == nil {
			n, _ := strconv.ParseInt(info["endpoint_multislot_units"], 10, 64)
			units += n
		}
		if proposals, err := r.call(ctx, replyTimeout, "KEYGROUP", "PROPOSALS"); err == nil {
			for _, line := range proposals.Texts() {
				p.warnf("scripts on %s use keys in several slots. To keep them together, first run KEYGROUP ADD %s", r.addr, line)
			}
		}
	}
	if units > 0 {
		p.warnf("endpoint clients have used several slots in one command, transaction or script %d times. With a second shard such scripts "+
			"fail, and other such requests are slower. Give their keys a key group or a common hash tag first", units)
	}
}
