package cut

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// The simulator covers the rules of a cluster that loses nothing. These cases cover clocks, flushes, key groups and gaps.

const testNow = 1000

type script map[string][]Unit

func (s script) Read(shard string, at Cursor, tick Tick) (*Unit, error) {
	if int(at.Offset) == len(s[shard]) && tick < testNow {
		return &Unit{End: at, Now: testNow, Idle: true}, nil
	}
	return s.Peek(shard, at)
}

func (s script) Peek(shard string, at Cursor) (*Unit, error) {
	if int(at.Offset) == len(s[shard]) {
		return nil, io.EOF
	}
	u := s[shard][at.Offset]
	u.End.Offset, u.Now = at.Offset+1, testNow
	return &u, nil
}

func TestNext(t *testing.T) {
	slots := func(text string) (s Slots) {
		require.NoError(t, s.UnmarshalText([]byte(text)))
		return s
	}
	at := func(tick Tick) Unit { return Unit{Stamp: &Stamp{Tick: tick}} }
	layout := func(version uint64, owned, in, out string) Unit {
		return Unit{Stamp: &Stamp{Layout: &Layout{Version: version, Owned: slots(owned), Incoming: slots(in), Outgoing: slots(out)}}}
	}
	effect := func(kind Kind, s slot.Slot) Unit {
		return Unit{Effects: func(_ *slot.Groups, emit func(*Effect) error) error { return emit(&Effect{Kind: kind, Slot: s}) }}
	}
	groups, err := (*slot.Groups)(nil).With("g", "job:")
	require.NoError(t, err)
	regroup := func(owned string) Unit {
		return Unit{Stamp: &Stamp{Layout: &Layout{Version: 1, Owned: slots(owned), Groups: groups, GroupStep: 2}}}
	}
	writeA, writeB, flush, proposal := effect(Write, 0), effect(Write, 1), effect(Keyspace, 0), Unit{GroupStep: 1}
	intent, abort := Unit{Txn: TxnRecord{Intents: []TxnEntry{{ID: "x"}}}}, Unit{Txn: TxnRecord{Ended: []string{"x"}, Aborted: true}}
	decision := Unit{Txn: TxnRecord{Decisions: []TxnEntry{{"x", []slot.Slot{1}}}}}
	for name, c := range map[string]struct {
		a, b      []Unit
		want, gap string
	}{
		"ordered by tick":         {a: []Unit{at(9), writeA}, b: []Unit{at(5), writeB}, want: "5:1 9:0"},
		"corrected clock":         {a: []Unit{at(5), at(1e6), writeA}, want: "5:0"},
		"old view":                {a: []Unit{layout(0, "", "", ""), writeA}, want: "1:0"},
		"flush during a copy":     {a: []Unit{layout(1, "0", "1", ""), flush, layout(1, "0", "", ""), layout(1, "0", "1", ""), layout(2, "0-1", "", "")}, want: "1:flush0"},
		"flushed copy is adopted": {a: []Unit{layout(1, "0", "1", ""), flush, layout(2, "0-1", "", "")}, want: "1:flush0", gap: "flushed"},
		"flush while frozen":      {a: []Unit{layout(1, "0", "", "0"), flush}, gap: "during the handoff"},
		"forced assignment":       {a: []Unit{layout(2, "0-1", "", "")}, gap: "reassigned"},
		"new groups":              {a: []Unit{proposal, regroup("0"), writeA}, b: []Unit{at(5), writeB, proposal, regroup("1")}, want: "5:1 5:groups 5:0"},
		"undecided intent":        {b: []Unit{intent, writeB}, want: "1:1"},
		"lost intent":             {a: []Unit{decision, writeA}, gap: "has lost"},
		"discarded intent":        {a: []Unit{decision}, b: []Unit{intent, at(5), abort}, gap: "discarded"},
	} {
		t.Run(name, func(t *testing.T) {
			pos := Position{Shards: []*Shard{{ID: "a", Layout: layout(1, "0", "", "").Stamp.Layout}, {ID: "b", Layout: layout(1, "1", "", "").Stamp.Layout}}}
			var got []string
			var err error
			for err == nil {
				pos, err = Next(pos, script{"a": c.a, "b": c.b}, func(e *Effect) error {
					what := map[Kind]string{Write: fmt.Sprint(e.Slot), KeyGroups: "groups"}[e.Kind]
					if e.Kind == Keyspace {
						what = "flush" + e.Slots.String()
					}
					got = append(got, fmt.Sprint(e.Tick, ":", what))
					return nil
				}, 0)
			}
			require.Equal(t, c.want, strings.Join(got, " "))
			require.Equal(t, c.gap == "", err == io.EOF, "%v", err)
			require.ErrorContains(t, err, c.gap)
		})
	}
}

func TestTicksDecreaseOnlyAfterALargeCorrection(t *testing.T) {
	var s Stamper
	s.Observe(1000)
	require.Equal(t, []Tick{1001, 1000, 5}, []Tick{s.Now(1001), s.Now(990), s.Now(5)})
}
