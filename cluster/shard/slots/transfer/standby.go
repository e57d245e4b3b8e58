package transfer

import (
	"context"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// Standby keeps how much of an archive each slot of a standby cluster has.
type Standby interface {
	// Positions returns the record that must move with frozen slots, or nil.
	Positions(*slot.Set) []byte
	// Adopt journals that record. With nil, it forgets the positions of the slots. All stripes are held.
	Adopt(c *command.Ctx, slots *slot.Set, positions []byte) error
}

// sendPositions follows the last write to the frozen slots.
func (x *exporter) sendPositions() error {
	if positions := x.Standby.Positions(&x.job.slots); positions != nil {
		return x.send(protocol.Frame{Kind: protocol.FramePositions, Payload: positions})
	}
	return nil
}

func (m *importer) adoptPositions(ctx context.Context, positions []byte) error {
	return write(ctx, m.replayer.Units, 0, &allSlots, func(c *command.Ctx) error { return m.Standby.Adopt(c, &m.job.slots, positions) })
}
