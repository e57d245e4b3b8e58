package metadata

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
)

// register is a section that holds the last value applied.
type register struct{ value string }

func (r *register) Apply(value []byte) error { r.value = string(value); return nil }
func (r *register) Snapshot() []byte         { return append([]byte(nil), r.value...) }
func (r *register) Clear()                   { r.value = "" }

type rootRegister struct{ register }

func (r *rootRegister) Apply(record []byte, _ bool) error { return r.register.Apply(record) }
func (r *rootRegister) Replace(record []byte) error       { return r.register.Apply(record) }

func TestSnapshotAndReplace(t *testing.T) {
	for _, c := range []struct{ units, other, root, record string }{
		{},
		{root: `{"writer":"","reset":true}`, record: `{"writer":"","reset":true}`},
		{units: `{"a":"\u003c"}`, record: `{"units":{"a":"\u003c"}}`},
		{units: `{}`, root: `{"writer":"w","add":["a2V5"]}`, record: `{"units":{},"writer":"w","add":["a2V5"]}`},
		{units: `1`, other: `[2]`, record: `{"units":1,"other":[2]}`},
	} {
		units, other, root := &register{c.units}, &register{c.other}, &rootRegister{register{c.root}}
		s := New(root, Named{"units", units}, Named{"other", other})
		record := s.Snapshot()
		require.Equal(t, c.record, string(record))

		units.value, other.value, root.value = "stale", "stale", "stale"
		require.NoError(t, s.Replace(record))
		require.Equal(t, []string{c.units, c.other}, []string{units.value, other.value})
		if c.root == "" {
			require.Empty(t, root.value)
		} else {
			require.Equal(t, c.record, root.value)
		}
		s.Clear()
		require.Nil(t, s.Snapshot())
	}
}

func TestChangeReachesOnlyItsSection(t *testing.T) {
	s := New(&rootRegister{register{`{"writer":""}`}}, Named{"a", &register{"1"}}, Named{"b", &register{"2"}})
	for _, name := range []string{"b", "unknown"} {
		require.NoError(t, s.Apply(rdb.MigrationRecord(Command(name, []byte("3"))), true))
	}
	require.Error(t, s.Apply([]byte(`{"a":4,"b":`), true))
	require.Equal(t, `{"a":1,"b":3,"writer":""}`, string(s.Snapshot()))
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{`{"units":{"a":[1]}, "writer" : "w" }`, `{}`, `{}{}`, `{"a":1,}`, `{"a"}`, `{"a":1`, `[]`, `null`, ``} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		var want map[string]json.RawMessage
		members, err := decode(record)
		if json.Unmarshal(record, &want) != nil || want == nil {
			require.Error(t, err)
			return
		}
		require.NoError(t, err)
		got := map[string]json.RawMessage{}
		for _, m := range members {
			got[m.name] = m.value
		}
		require.Equal(t, want, got)
	})
}
