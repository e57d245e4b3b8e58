package replicas

import (
	"fmt"
	"time"
)

// State is what a node can do for readers.
type State uint8

// The values are part of the link protocol.
const (
	Unready State = iota
	Leading       // a primary whose data is the shard's
	Replica       // a replica that is ready
)

// Position is a point in a replication stream.
type Position struct {
	History string
	Offset  int64
}

// Report is a node's answer to a probe.
type Report struct {
	State State
	// Age is Proof.Age of a replica.
	Age time.Duration

	// The other fields are those of a primary.
	Position   Position
	MapVersion uint64
	Regrouping bool // keys may be changing their slots
}

const reportFormat = "copy %d %d %d %d %t %s"

// String encodes the report as one line.
func (r Report) String() string {
	return fmt.Sprintf(reportFormat, r.State, r.Age.Milliseconds(), r.Position.Offset, r.MapVersion, r.Regrouping, "#"+r.Position.History)
}

// ParseReport decodes a report, and ignores further words.
func ParseReport(line string) (r Report, ok bool) {
	var ageMs int64
	var history string
	_, err := fmt.Sscanf(line, reportFormat, &r.State, &ageMs, &r.Position.Offset, &r.MapVersion, &r.Regrouping, &history)
	if err != nil {
		return Report{}, false
	}
	r.Age, r.Position.History = time.Duration(ageMs)*time.Millisecond, history[1:]
	return r, true
}
