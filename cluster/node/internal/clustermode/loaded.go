package clustermode

import (
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
)

// isNew reports whether a node belongs to no cluster yet. Its state file does not tell, because a refused start creates one.
func isNew(v *topology.View) bool { return len(v.Nodes) == 1 && v.Assigned == 0 }

// CheckLoaded refuses a standalone server's data on a new node, if a cluster would lose parts of it. A member always starts, because
// its shard needs it. So does a node with a member's files, which may have to rejoin that member's cluster. replayedSplitRule
// says that the AOF has had a compaction rule across slots, which the store may lack now.
func (c *Mode) CheckLoaded(loaded shard.Loaded, replayedSplitRule bool) error {
	if fromMember := loaded.At != nil && !loaded.At.Marker.Marker.IsZero(); fromMember || !c.startedNew {
		return nil
	}
	var lost []string
	if count := c.Search.Loaded().Len(); count > 0 {
		lost = append(lost, fmt.Sprintf("its search indexes (%d)", count))
	}
	if count := c.Search.Loaded().Dictionaries(); count > 0 {
		lost = append(lost, fmt.Sprintf("its search dictionaries (%d)", count))
	}
	if count, _, _ := c.Store.RulesAcrossSlots(time.Now().UnixMilli()); count > 0 || replayedSplitRule {
		lost = append(lost, "the results of its compaction rules across slots")
	}
	if lost == nil {
		return nil
	}
	remedy := "Run SAVE on the standalone server, start the cluster node in an empty directory, and load the RDB file with sextant cluster restore"
	if replayedSplitRule {
		remedy += ". The AOF also records deleted rules; run BGREWRITEAOF on the standalone server to remove them"
	}
	return fmt.Errorf("the data in %s comes from a standalone server, and a cluster node would lose %s. %s",
		c.Config.Now().Dir, strings.Join(lost, " and "), remedy)
}

// warnOfRulesAcrossSlots reports the compaction rules that a standalone server's file has brought to a member, and that a cluster cannot apply.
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
