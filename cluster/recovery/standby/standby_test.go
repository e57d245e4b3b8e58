package standby

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// Several followers send batches from stale surveys, while slots move and shards lose their newest batches.
func TestEachStepIsAppliedOnce(t *testing.T) {
	const slots = 4
	type shard struct {
		Progress
		owned   slot.Set
		applied [slots]int64
	}
	role, r := Role{Cluster: "b"}.Load(Log{}, "base", Position{}), rand.New(rand.NewPCG(1, 0))
	shards := [2]shard{{owned: slot.SetOf(slot.Range{Last: slots - 1})}}
	committed, sent := shards, make([]Batch, 4)
	for range 5000 {
		i, b := r.IntN(2), &sent[r.IntN(len(sent))]
		switch s, other, action := &shards[i], &shards[1-i], r.IntN(10); {
		case action == 0:
			*s = committed[i]
		case action == 1:
			if at := slot.Slot(r.IntN(slots)); s.owned.Has(at) {
				moved, record := slot.SetOf(slot.Range{First: at, Last: at}), Progress{}
				require.NoError(t, json.Unmarshal(Encode(s.Of(s.Role, moved)), &record))
				s.owned.Remove(at)
				other.owned.Add(at)
				other.Progress, other.applied[at] = other.Adopt("b", other.owned, moved, record), s.applied[at]
			}
			committed = shards
		case action < 5 && !s.owned.Empty():
			spans := s.Of(role, s.owned).Spans
			span := spans[r.IntN(len(spans))]
			*b = Batch{Role: role, Slots: span.Slots, From: span.At, To: Position{Step: span.At.Step + 1 + r.Int64N(2)}}
		case s.Admit(b, role, s.owned) == nil:
			for at := range b.Slots.All {
				require.Equal(t, b.From.Step, s.applied[at])
				s.applied[at] = b.To.Step
			}
			s.Progress = s.Advance(b, b.To, s.owned)
		}
	}
	require.Greater(t, max(shards[0].applied[0], shards[1].applied[0]), int64(50))
}

func TestPositionsAfterARoleChange(t *testing.T) {
	seal := Position{Seq: 7}
	b := &Batch{Role: Role{Cluster: "a"}.FenceAt(Log{}, 1)}
	b.Slots.Add(1)
	p := Progress{}.Advance(b, Drained, b.Slots.Set)
	require.Equal(t, seal, p.Of(b.Role.Join(seal), b.Slots.Set).Spans[0].At)
	require.Zero(t, Progress{}.Of(b.Role.Join(seal), b.Slots.Set).Spans[0].At, "older files are not at the seal")
	require.Zero(t, p.Of(b.Role.Load(Log{}, "base", seal), b.Slots.Set).Spans[0].At)
	require.Equal(t, ErrRoleChanged, p.Admit(b, b.Role.Detach(), b.Slots.Set))
	require.True(t, InForce("other", Role{}, p.Role).Writable(), "a data file does not bring its role to another cluster")
}

func FuzzPayload(f *testing.F) {
	f.Add("\x01\x00\x01\x03abc", uint8(0))
	f.Add(strings.Repeat("x", 5000), uint8(255))
	f.Fuzz(func(t *testing.T, text string, repeat uint8) {
		_, _ = ParsePayload([]byte(text))
		var p Payload
		long := strings.Repeat(text, int(repeat))
		p.Add(9, 1, []string{long, text})
		commands, err := ParsePayload([]byte(strings.Join(p.Take(), "")))
		require.NoError(t, err)
		require.Equal(t, []Command{{9, 1, [][]byte{[]byte(long), []byte(text)}}}, commands)
	})
}
