package topology

import (
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/store/slot"
)

// StreamPosition is an offset in the replication history with this ID. The zero value is an unknown position.
type StreamPosition struct {
	ID     string
	Offset int64
}

// String returns ID:OFFSET.
func (p StreamPosition) String() string { return p.ID + ":" + strconv.FormatInt(p.Offset, 10) }

// ParseStreamPosition reads the result of String. It returns the zero value for any other text.
func ParseStreamPosition(text string) StreamPosition {
	id, number, _ := strings.Cut(text, ":")
	offset, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return StreamPosition{}
	}
	return StreamPosition{id, offset}
}

// History is the recent replication history of a primary.
type History struct {
	// Origin is the position of the data that the primary loaded, or that it had when it was promoted.
	Origin StreamPosition
	// End is the position that the primary has reached since, under a new ID.
	End StreamPosition
}

// String returns ORIGIN,END.
func (h History) String() string { return h.Origin.String() + "," + h.End.String() }

// ParseHistory reads the result of String. An invalid position is unknown.
func ParseHistory(text string) History {
	origin, end, _ := strings.Cut(text, ",")
	return History{ParseStreamPosition(origin), ParseStreamPosition(end)}
}

// Contains reports whether the data at p is an earlier state of the data at h.End.
func (h History) Contains(p StreamPosition) bool {
	precedes := func(limit StreamPosition) bool { return p.ID == limit.ID && p.Offset <= limit.Offset }
	return p.ID != "" && (precedes(h.Origin) || precedes(h.End))
}

// Lineage says where a primary's keys in the slots of other shards come from.
type Lineage struct {
	History History
	// Foreign are the slots that have keys although the primary does not own them, except those in an atomic migration.
	Foreign slot.Set
	// Inherited are those of Foreign that cannot have received a write since History.Origin.
	Inherited slot.Set
}

// Words returns the reply to CLUSTER LOCALSTATE LINEAGE.
func (l *Lineage) Words() []string {
	return []string{l.History.String(), formatRanges(&l.Foreign), formatRanges(&l.Inherited)}
}

// ParseLineage reads the result of Words. It returns the zero value for any other reply.
func ParseLineage(words []string) Lineage {
	if len(words) < 3 {
		return Lineage{}
	}
	return Lineage{ParseHistory(words[0]), parseRanges(words[1]), parseRanges(words[2])}
}

func formatRanges(slots *slot.Set) string {
	var spans []string
	for _, span := range slots.Ranges() {
		spans = append(spans, span.String())
	}
	return strings.Join(spans, ",")
}

func parseRanges(text string) (slots slot.Set) {
	for word := range strings.SplitSeq(text, ",") {
		if span, ok := slot.ParseRange(word); ok {
			slots.AddRange(span)
		}
	}
	return slots
}
