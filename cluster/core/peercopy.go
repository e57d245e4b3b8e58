package core

import "github.com/sextantdb/sextant/bus"

// dataCopy is one node's copy of a shard's data.
type dataCopy struct {
	id   bus.NodeID
	stat bus.Stat
}

func (c dataCopy) is(f bus.StatFlags) bool { return c.stat.Flags&f != 0 }

// blank reports whether the node has nothing of any history. A flushed data set is not blank.
func (c dataCopy) blank() bool { return c.is(bus.StatEmpty) && c.stat.Offset == 0 }

// continues reports whether c belongs to the history id or was forked from it.
func (c dataCopy) continues(id bus.ReplID) bool {
	return !id.IsZero() && (c.stat.ReplID == id || c.stat.ReplID2 == id)
}

// copyJudge answers the questions about copies that several components share. It has no state, and changes none of its inputs.
type copyJudge struct {
	*env
	members *membership
	live    *liveness // read only
	chosen  *chosenState
	data    *localData
}

func (j *copyJudge) copyOf(p *peer) dataCopy {
	if p == j.me {
		return dataCopy{j.self, j.data.stat()}
	}
	return dataCopy{p.row.ID, p.stat}
}

// mayStand reports whether p's configuration and health let it become primary by itself.
func (j *copyJudge) mayStand(p *peer, rec *bus.Rec) bool {
	return !j.copyOf(p).is(bus.StatLoading|bus.StatStuck|bus.StatDamaged) && !p.leaving() &&
		(p.row.Flags&bus.RowNoFailover == 0 || p.row.ID == rec.Primary.ID)
}

// primaryReturned reports whether the primary of rec is running again as a new incarnation.
func (j *copyJudge) primaryReturned(rec *bus.Rec) bool {
	p := j.members.find(rec.Primary.ID)
	return p != nil && j.members.incarnationOf(p).Inc > rec.Primary.Inc && j.live.responsive(p.row.ID) && !j.copyOf(p).is(bus.StatLoading)
}

// replicaAhead returns a replica that may be promoted and holds more than this primary's data files, or nil.
func (j *copyJudge) replicaAhead(rec *bus.Rec) *peer {
	own := &j.data.report
	for _, q := range j.members.nodes {
		if q == j.me || !j.live.reportsCopy(q, rec.Shard) || q.row.Flags&bus.RowNoFailover != 0 {
			continue
		}
		if at, files := q.stat.Position(), j.data.stat().Position(); !at.Marker.IsZero() && !files.Marker.IsZero() {
			if at.Compare(files) > 0 && at.Marker.Epoch <= rec.Epoch { // a later epoch deposes this node, but casts no doubt on its files
				return q
			}
			continue
		}
		related := j.copyOf(q).continues(own.ReplID) || j.cfg.Strict && rec.Has(j.members.incarnationOf(q))
		if related && q.stat.Offset > own.Offset {
			return q
		}
	}
	return nil
}

// intact reports whether c is a member of the in-sync set that has lost nothing. An async primary accepts writes without
// its replicas, so a replica that has stopped or needs a full sync must replicate again first.
func (j *copyJudge) intact(rec *bus.Rec, c bus.Copy) bool {
	data := dataCopy{c.Member.ID, c.Stat}
	current := c.Member == rec.Primary || !data.is(bus.StatDetached|bus.StatStale) || !j.rules.weighsRestartedCopies()
	return (current || j.cfg.Strict && !j.mayLackAsyncWrites(rec, data)) && j.rules.eligible(rec, c.Member)
}

// mayLackAsyncWrites reports whether the primary of rec may have acknowledged writes without c in async mode, as before an upgrade.
func (j *copyJudge) mayLackAsyncWrites(rec *bus.Rec, c dataCopy) bool {
	switch p := j.members.find(rec.Primary.ID); {
	case p == nil:
		return false
	case p.row.Flags&bus.RowStrict != 0:
		return c.id == j.self && j.data.followedAsync
	default:
		return p.exit() == nil || c.stat.Position().Compare(p.exit().Final) < 0
	}
}
