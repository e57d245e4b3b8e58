package importer

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

// sentinelChannel is the channel to which every Sentinel subscribes on the servers that it monitors.
const sentinelChannel = "__sentinel__:hello"

const sentinelRisk = ". Sentinel takes the pause of the cutover for a failure and promotes a replica, whose writes the target would miss. " +
	sentinelAdvice

const sentinelAdvice = "Under Sentinel, run CONFIG SET replica-priority 0 on every replica of the source at least ten seconds before the cutover"

// sentinelWarning returns "" unless Sentinel may monitor the shard.
func (s *sourceShard) sentinelWarning(ctx context.Context) string {
	if s.clustered {
		return ""
	}
	defer s.primary.Disconnect()
	if info, err := s.primary.Info(ctx, "INFO", "stats"); err == nil && info["pubsub_channels"] == "0" {
		return ""
	}
	switch reply, err := s.primary.Call(ctx, session.QueryTimeout, "PUBSUB", "NUMSUB", sentinelChannel); {
	case err != nil || len(reply.Elems) != 2:
		return "this user cannot tell whether Sentinel monitors the source" + sentinelRisk
	case reply.Elems[1].Int > 0:
		return "Sentinel monitors the source" + sentinelRisk
	}
	return ""
}
