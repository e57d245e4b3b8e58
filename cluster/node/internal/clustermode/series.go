package clustermode

import (
	"time"

	"go.uber.org/zap"
)

// warnOfRulesAcrossSlots reports the compaction rules that a standalone server's file has brought in, and that a cluster cannot apply.
func (c *Mode) warnOfRulesAcrossSlots() {
	count, source, destination := c.Store.RulesAcrossSlots(time.Now().UnixMilli())
	if c.Config.Now().HideUserDataFromLog {
		source, destination = "*redacted*", "*redacted*"
	}
	if count > 0 {
		c.Log.Warn("Compaction rules have no effect while their keys are in different slots. The loaded data has {count}, such as the one "+
			"from {source} to {destination}. Give the keys of each rule a common key group with KEYGROUP ADD",
			zap.Int("count", count), zap.String("source", source), zap.String("destination", destination))
	}
}
