package command

import "github.com/sextantdb/sextant/resp/command/dist"

// deriveDistribution fills in the parts of Dist that follow from the rest of the entry.
func (c *Command) deriveDistribution() {
	d := &c.Dist
	help := c.parent != nil && c.Name == "HELP"
	switch {
	case d.Place != 0:
	case c.Group == Cluster:
		d.Place = dist.ClusterPort
	case c.HasKeys():
		d.Place = dist.Owner
	case help:
		d.Place = dist.Entry
	}
	if help {
		d.Traits |= dist.Reports
	}
	if d.Place == dist.AllSlots || d.Place == dist.OnlyShard || d.Place == dist.WrittenShards {
		d.Traits |= dist.Sharded
	}
}
