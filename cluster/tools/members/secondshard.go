package members

import (
	"context"
	"strconv"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// warnOfMultiSlotUnits warns before a cluster of one shard is split, if endpoint clients have relied on there being one.
func warnOfMultiSlotUnits[T any](ctx context.Context, p *session.Plan[T], c *session.Cluster) {
	shards := 0
	for i := range c.Nodes {
		if !c.Nodes[i].Slots.Empty() {
			shards++
		}
	}
	if shards != 1 {
		return
	}
	var units int64
	for _, r := range c.Remotes {
		if info, err := r.Info(ctx, "INFO", "endpoint"); err == nil {
			n, _ := strconv.ParseInt(info["endpoint_multislot_units"], 10, 64)
			units += n
		}
		if proposals, err := r.Call(ctx, session.ReplyTimeout, "KEYGROUP", "PROPOSALS"); err == nil {
			for _, line := range proposals.Texts() {
				p.Warnf("scripts on %s use keys in several slots. To keep them together, first run KEYGROUP ADD %s", r.Addr, line)
			}
		}
	}
	if units > 0 {
		p.Warnf("endpoint clients have used several slots in one command, transaction or script %d times. With a second shard such scripts "+
			"fail, and other such requests are slower. Give their keys a key group or a common hash tag first", units)
	}
}
