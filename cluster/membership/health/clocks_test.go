package health

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestJudgeClocks(t *testing.T) {
	const hour, fast = time.Hour, time.Millisecond
	type node struct{ offset, roundTrip time.Duration }
	right := node{0, fast}
	for name, c := range map[string]struct {
		nodes []node
		want  string
	}{
		"no answer":            {nil, ""},
		"small differences":    {[]node{right, {200 * fast, fast}, {-200 * fast, fast}}, ""},
		"slow node":            {[]node{right, right, {0, 8 * time.Second}}, ""},
		"one ahead":            {[]node{right, {hour, fast}, right}, "the clock of b is 1h0m0s ahead of those of the other nodes"},
		"slow and behind":      {[]node{{-hour, 2 * time.Second}, right, right}, "the clock of a is 59m58s behind those of the other nodes"},
		"tie":                  {[]node{{time.Second, fast}, right}, "the clock of a is 1s ahead of those of the other nodes"},
		"all agree":            {[]node{{-hour, fast}, {-hour, fast}}, "the clocks of all nodes differ from this machine's; that of a is 1h0m0s behind it"},
		"observer is a second": {[]node{{time.Second, fast}, {time.Second, fast}}, ""},
	} {
		var clocks []Clock
		sent := time.Unix(1_800_000_000, 0)
		for i, n := range c.nodes { // each node reads its clock just before the reply arrives
			id := string(rune('a' + i))
			clocks = append(clocks, MeasureClock(id, id, sent.Add(n.offset+n.roundTrip), sent, n.roundTrip))
		}
		var said []string
		for _, f := range JudgeClocks(clocks) {
			assert.False(t, f.IsProblem(), name)
			said = append(said, f.Summary)
		}
		assert.Equal(t, c.want, strings.Join(said, "\n"), name)
	}
}
