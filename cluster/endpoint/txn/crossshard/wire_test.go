package crossshard

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/store/slot"
)

var sampleCalls = []txn.Call{{DB: 3, Argv: [][]byte{[]byte("SET"), {0, 0xff}, {}}}}

func FuzzRequest(f *testing.F) {
	sample := &txn.Request{
		Kind: txn.Hold, Then: txn.Decide, ID: txn.ID{Origin: 1 << 63, Seq: 2}, Slot: 4, Home: 5, Others: []slot.Slot{16383}, Recovery: true, Calls: sampleCalls,
		Lock: &txn.Lock{
			Slots: []slot.Slot{5}, Watched: []slot.Slot{5}, Exclusive: true, Reads: sampleCalls, Operands: sampleCalls, Checks: sampleCalls, User: "u", Proto: 3,
			Grows: true, Scripts: [][]byte{[]byte("return 1")}, Limits: txn.Limits{OperandBytes: 1, ReadBytes: 2, LateReadBytes: 3}, Extension: 4,
		},
	}
	encoded := encode(sample, (*coder).request)
	decoded, err := decode(encoded, (*coder).request)
	require.NoError(f, err)
	require.Equal(f, sample, decoded)
	for end := range encoded {
		_, err := decode(encoded[:end], (*coder).request)
		require.Error(f, err)
	}
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decode(b, (*coder).response)
		if r, err := decode(b, (*coder).request); err == nil {
			again, err := decode(encode(r, (*coder).request), (*coder).request)
			require.NoError(t, err)
			require.Equal(t, r, again)
		}
	})
}

func FuzzRecord(f *testing.F) {
	sample := &txn.Record{
		Intents:   []*txn.Intent{{ID: txn.ID{Origin: 1, Seq: 2}, Home: 1, Slots: []slot.Slot{2}, NowMs: 3, Proto: 2, Calls: sampleCalls}},
		Decisions: []*txn.Decision{{ID: txn.ID{Origin: 1, Seq: 3}, Home: 4, Others: []slot.Slot{5}}},
	}
	var source, target Service
	source.record(sample)
	snapshot := source.Snapshot()
	require.NoError(f, target.Apply(snapshot))
	require.Equal(f, sample, target.ledgerSnapshot())
	f.Add(snapshot)
	f.Add([]byte(`{"intents":[null]}`))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var s Service
		if s.Apply(b) == nil {
			s.Snapshot()
		}
	})
}

func TestIntentSurvivesItsEncoding(t *testing.T) {
	r := &txn.Record{Intents: []*txn.Intent{{
		ID: txn.ID{Origin: 1, Seq: 2}, Home: 3, Slots: []slot.Slot{4, 5}, NowMs: 6, Proto: 3, LateReadBytes: 7,
		Calls: []txn.Call{sampleCalls[0], sampleCalls[0]},
	}}}
	require.Equal(t, 8, reflect.TypeFor[txn.Intent]().NumField(), "add the new field to encodeIntent")
	var s Service
	require.NoError(t, s.Apply(encodeRecord(r)))
	require.Equal(t, r, s.ledgerSnapshot())
}
