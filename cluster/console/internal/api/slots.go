package api

import (
	"context"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// CLUSTER SLOT-STATS blocks all other commands, so the console reads the slots in small steps.
const (
	slotsPerStep = 512
	keysPerStep  = 4096
)

// slotStats has the non-zero values of each CLUSTER SLOT-STATS metric, by slot.
type slotStats map[string]map[int64]int64

func (stats slotStats) add(reply resp.Value) {
	for _, row := range reply.Elems {
		metrics := elem(row, 1).Elems
		for i := 0; i+1 < len(metrics); i += 2 {
			name := metrics[i].Text()
			if stats[name] == nil {
				stats[name] = map[int64]int64{}
			}
			if value := metrics[i+1].Int; value != 0 {
				stats[name][elem(row, 0).Int] = value
			}
		}
	}
}

type slotsRequest struct {
	Memory bool `json:"memory"` // adds memory-bytes, for which the nodes sample their keys
}

func (s *server) slots(ctx context.Context, user credentials, in slotsRequest) ([]nodeResult[slotStats], error) {
	budget := 0
	if in.Memory {
		budget = keysPerStep
	}
	return gather(polling(ctx), s, user, s.primaries(), func(c *conn, m member) (slotStats, error) {
		stats := slotStats{}
		for first := 0; first < slot.Count; first += slotsPerStep {
			last := first + slotsPerStep - 1
			if !slices.ContainsFunc(m.Slots, func(r [2]uint16) bool { return int(r[0]) <= last && int(r[1]) >= first }) {
				continue
			}
			// A pipeline would keep the event loop from serving other clients between the steps.
			reply, err := c.do("CLUSTER", "SLOT-STATS", "SLOTSRANGE", strconv.Itoa(first), strconv.Itoa(last), "DETAILED", "BUDGET", strconv.Itoa(budget))
			if err != nil {
				return nil, err
			}
			stats.add(reply)
		}
		return stats, nil
	}), nil
}
