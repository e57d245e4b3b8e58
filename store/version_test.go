package store

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVersionChangesWithEachKindOfWrite(t *testing.T) {
	s, err := New(Options{})
	require.NoError(t, err)
	defer s.Close()
	key := []byte("key")
	at := s.SpotOf(key).Slot
	var x Txn
	for name, write := range map[string]func(Entry){
		"replace":  func(Entry) { x.SetInt(key, 2, NoExpire) },
		"in place": func(e Entry) { x.EditInt(e, key, 2) },
		"amend":    func(e Entry) { x.AmendedEntry(e, key) },
		"append":   func(Entry) { x.Append(key, key) },
		"flush":    func(Entry) { x.FlushAll() },
		"expire": func(Entry) {
			x.Advance(100)
			x.Lookup(key, 0)
		},
	} {
		x.BeginAll(s, 1)
		x.SetInt(key, 1, 10)
		before := x.Version(at)
		e, _ := x.Lookup(key, 0)
		read := x.Version(at)
		write(e)
		written := x.Version(at)
		x.End()
		require.Equal(t, before, read)
		require.NotEqual(t, before, written, name)
	}
}
