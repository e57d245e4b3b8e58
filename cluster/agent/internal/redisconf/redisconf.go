// Package redisconf reads the nodes.conf of Redis 7 and 8 and of Valkey, so that Sextant can start in their directories.
// It is pure: package agent handles the files.
package redisconf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Is reports whether file begins like a nodes.conf of Redis: with a node id.
func Is(file []byte) bool {
	word, _, _ := bytes.Cut(file, []byte(" "))
	_, ok := bus.ParseNodeID(string(word))
	return ok
}

// Parse converts a nodes.conf. Failure flags and link states are dropped: the nodes find those out again.
func Parse(file []byte) (*core.Seed, error) {
	p := parser{index: map[bus.NodeID]int{}}
	number := 0
	for line := range strings.Lines(string(file)) {
		number++
		if err := p.line(line); err != nil {
			return nil, fmt.Errorf("line %d: %.300s", number, err.Error())
		}
	}
	switch {
	case !p.complete:
		return nil, fmt.Errorf(`it is truncated at byte %d: the "vars" line is missing`, len(file))
	case p.Self.IsZero():
		return nil, errors.New(`no node has the flag "myself"`)
	}
	return &p.Seed, p.assignShards()
}

type parser struct {
	core.Seed
	index    map[bus.NodeID]int // into Rows
	complete bool
}

func (p *parser) line(line string) error {
	switch words := strings.Fields(line); {
	case len(words) == 0:
		return nil
	case len(words) >= 3 && words[0] == "vars" && words[1] == "currentEpoch":
		epoch, err := strconv.ParseUint(words[2], 10, 63)
		p.Epoch, p.complete = max(p.Epoch, epoch), true
		return err
	}
	nodes, err := nodelist.Parse(line)
	if err != nil {
		return err
	}
	n := &nodes[0]
	if n.Has("handshake") {
		return nil
	}
	row, err := rowOf(n)
	if err != nil {
		return err
	}
	if _, twice := p.index[row.ID]; twice {
		return fmt.Errorf("node %s is listed twice", n.ID)
	}
	if len(p.Rows) == slot.Count {
		return errors.New("too many nodes")
	}
	p.index[row.ID] = len(p.Rows)
	p.Rows, p.Epoch = append(p.Rows, row), max(p.Epoch, row.Epoch)
	if !n.Has("myself") {
		return nil
	}
	if !p.Self.IsZero() {
		return errors.New(`a second node has the flag "myself"`)
	}
	p.Self = row.ID
	p.Open, err = marksOf(n)
	return err
}

func nodeID(text string) (bus.NodeID, error) {
	id, ok := bus.ParseNodeID(text)
	if !ok || id.IsZero() {
		return id, fmt.Errorf("%q is not a node id", text)
	}
	return id, nil
}

func rowOf(n *nodelist.Node) (row bus.Row, err error) {
	if min(n.Port, n.CPort) < 0 || max(n.Port, n.CPort) > math.MaxUint16 || n.Epoch > math.MaxInt64 {
		return row, errors.New("a port or the epoch is out of range")
	}
	extras := strings.Split(n.Name, ",") // the hostname, then name=value pairs
	row = bus.Row{IP: n.Host, Host: extras[0], Port: uint16(n.Port), CPort: uint16(n.CPort), Epoch: n.Epoch}
	for _, pair := range extras[1:] { // each node announces the other values from its own configuration
		if id, ok := strings.CutPrefix(pair, "shard-id="); ok {
			if row.Shard, err = nodeID(id); err != nil {
				return row, err
			}
		}
	}
	if row.ID, err = nodeID(n.ID); err != nil {
		return row, err
	}
	if !n.Replica() {
		row.Slots = bus.Pairs(n.Slots.Ranges())
	} else if n.Primary != "" || n.Has("myself") { // Redis may not know the primary of another replica
		row.Primary, err = nodeID(n.Primary)
	}
	return row, err
}

func marksOf(n *nodelist.Node) (marks []topology.Open, err error) {
	for i, o := range slices.Concat(n.Migrating, n.Importing) {
		peer, err := nodeID(o.Peer)
		if err != nil {
			return nil, err
		}
		marks = append(marks, topology.Open{Slot: o.Slot, Importing: i >= len(n.Migrating), Peer: peer})
	}
	slices.SortStableFunc(marks, func(a, b topology.Open) int { return cmp.Compare(a.Slot, b.Slot) })
	return slices.CompactFunc(marks, func(a, b topology.Open) bool { return a.Slot == b.Slot }), nil
}

// assignShards gives each primary a shard of its own and puts its replicas there. Redis 7.0 has no shard ids, and later versions
// can list several primaries under one. Such a primary's node id serves instead, unless it is the only one of them with slots.
func (p *parser) assignShards() error {
	primaries, owners := map[bus.ShardID]int{}, map[bus.ShardID]int{}
	for _, r := range p.Rows {
		if r.Primary.IsZero() {
			primaries[r.Shard]++
			owners[r.Shard] += min(len(r.Slots), 1)
		}
	}
	for i := range p.Rows {
		r := &p.Rows[i]
		if keeps := primaries[r.Shard] == 1 || len(r.Slots) > 0 && owners[r.Shard] == 1; r.Shard.IsZero() || !keeps {
			r.Shard = r.ID
		}
	}
	for i := range p.Rows {
		r := &p.Rows[i]
		if at, known := p.index[r.Primary]; known && at != i {
			r.Shard = p.Rows[at].Shard
		} else if r.ID == p.Self && !r.Primary.IsZero() {
			return fmt.Errorf("this node replicates %s, which is not another listed node", r.Primary)
		}
	}
	return nil
}
