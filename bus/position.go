package bus

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Marker names the part of a shard's history that one primary process wrote in one epoch. The primary appends it to the
// replication stream before its first write. The zero Marker stands for data that Redis or a release before 0.4.0 wrote.
type Marker struct {
	Era, Epoch uint64
	// Boot counts the primary's starts. It orders the processes of a primary that keeps its epoch across a restart.
	Boot uint64
}

// IsZero reports whether there is no marker.
func (m Marker) IsZero() bool { return m == Marker{} }

// Compare orders the markers of one shard by age. The newer one is greater.
func (m Marker) Compare(o Marker) int {
	return cmp.Or(cmp.Compare(m.Era, o.Era), cmp.Compare(m.Epoch, o.Epoch), cmp.Compare(m.Boot, o.Boot))
}

// Position is where a copy of a shard's data ends: the last marker that it has applied, and its replication offset.
type Position struct {
	Marker Marker
	Offset int64
}

// Compare orders the copies of one shard. The greater copy has every write of the lesser one, except writes that an
// earlier election gave up.
func (p Position) Compare(o Position) int {
	return cmp.Or(p.Marker.Compare(o.Marker), cmp.Compare(p.Offset, o.Offset))
}

func (p Position) String() string {
	return fmt.Sprintf("epoch %d, offset %d", p.Marker.Epoch, p.Offset)
}

// ShardMarker is a Marker as the replication stream and the data files hold it. It names the shard, because files can
// outlast a node's membership of it.
type ShardMarker struct {
	Shard  ShardID
	Marker Marker
}

// String returns the stored form, SHARD-ERA-EPOCH-BOOT, or "" if there is no marker.
func (s ShardMarker) String() string {
	if s.Marker.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s-%d-%d-%d", s.Shard, s.Marker.Era, s.Marker.Epoch, s.Marker.Boot)
}

// ParseShardMarker reads the stored form. It returns the zero value and false for any other text.
func ParseShardMarker(text string) (ShardMarker, bool) {
	var s ShardMarker
	numbers := []*uint64{&s.Marker.Era, &s.Marker.Epoch, &s.Marker.Boot}
	parts := strings.SplitN(text, "-", 1+len(numbers))
	s.Shard, _ = ParseNodeID(parts[0])
	for i, part := range parts[1:] {
		*numbers[i], _ = strconv.ParseUint(part, 10, 64)
	}
	if text == "" || s.String() != text {
		return ShardMarker{}, false
	}
	return s, true
}
