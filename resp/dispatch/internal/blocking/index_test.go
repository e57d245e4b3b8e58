package blocking

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

func TestIndexKeepsArrivalOrderAcrossKeysAndClasses(t *testing.T) {
	s, err := store.New(store.Options{})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	count := Counters{new(stat.Level), new(stat.Level), new(stat.Level), new(stat.Level)}
	index := NewIndex(s, count)
	var txn store.Txn
	txn.BeginAll(s, 0)
	defer txn.End()
	w := index.NewWaker(nil, &txn, nil)
	park := func(group string, keys ...string) *Ticket {
		ticket := &Ticket{w: w, Client: &Client{Sess: new(session.Session)}, p: command.Park{Group: group, Missing: group != ""}}
		for _, key := range keys {
			ticket.p.Keys = append(ticket.p.Keys, []byte(key))
		}
		index.add(ticket, &txn, nil)
		return ticket
	}
	all := []*Ticket{park("", "{t}a", "{t}a"), park("g", "{t}b", "{t}a"), park("", "{t}b"), park("h", "{t}a")}
	require.EqualValues(t, 2, count.Keys.Load())
	require.Equal(t, all[1:2], index.Remove(func(t *Ticket) bool { return t.p.Group == "g" }))
	require.EqualValues(t, 1, count.KeysOnDelete.Load())
	require.Equal(t, []*Ticket{all[0], all[2], all[3]}, index.Remove(func(*Ticket) bool { return true }))
	require.Zero(t, count.Keys.Load())
	require.False(t, s.NotesTouched())
}
