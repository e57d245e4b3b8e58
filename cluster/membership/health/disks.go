package health

import "slices"

// DiskAdvice is the next step for a node with the finding DiskStalled.
const DiskAdvice = "Check the volume of the node whose disk is stalled, and stop no other node meanwhile. Kill it only if its shard has " +
	"another copy in sync; see \"A disk is stalled\" in the manual."

// diskStalled reports whether m can neither vote nor be elected, because its disk does not answer. Other members report that for a
// node that cannot be asked, unless their own disks keep their views from changing.
func (c *Cluster) diskStalled(m *Member) bool {
	if m.Report != nil {
		return m.Report.diskStalled()
	}
	return slices.ContainsFunc(c.Members, func(o Member) bool {
		return o.Report != nil && !o.Report.diskStalled() && slices.Contains(o.Report.StalledDisks, m.ID)
	})
}

func (r *Report) diskStalled() bool {
	return slices.ContainsFunc(r.Published, func(f Finding) bool { return f.Code == DiskStalled.Code })
}

// relayedDiskStall returns the finding for a member whose own report the collector lacks.
func (c *Cluster) relayedDiskStall(m *Member) []Finding {
	if m.Report != nil || !c.diskStalled(m) {
		return nil
	}
	return []Finding{DiskStalled.Findingf(m.ID, "%s runs, but its disk is stalled", m.Addr).advise(DiskAdvice)}
}
