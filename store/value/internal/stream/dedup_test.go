package stream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDedupMatchesModel(t *testing.T) {
	type sent struct {
		message string
		at      int64
	}
	window := DedupWindow{Seconds: 2, Messages: 5}
	s, model, random := New(), map[string][]sent{}, rand.New(rand.NewPCG(1, 1))
	list := func(s *Stream) (all []string) {
		s.Dedup().Each(func(name string, _ int) { all = append(all, name) }, func(message string, _ ID) { all = append(all, message) })
		return all
	}
	s.EditDedup(window)
	clone, cloned := s.Clone(), list(s)
	for now := int64(1); now <= 20000; now++ {
		name, message := fmt.Sprint(random.IntN(300)), fmt.Sprint(random.IntN(12))
		records := slices.DeleteFunc(model[name], func(r sent) bool { return r.at <= now-2000 })
		at := slices.IndexFunc(records, func(r sent) bool { return r.message == message })
		id, duplicate := s.Dedup().Lookup([]byte(name), []byte(message), now)
		require.Equal(t, at >= 0, duplicate)
		if duplicate {
			require.EqualValues(t, records[at].at, id.Ms)
		} else {
			s.EditDedup(window).Record([]byte(name), []byte(message), ID{Ms: uint64(now)})
			records = append(records, sent{message, now})
		}
		model[name] = records[max(0, len(records)-5):]
		if now%500 == 0 {
			s.EditDedup(window).Expire(now)
			s.CheckMem()
			require.Equal(t, cloned, list(clone))
			clone, cloned = s.Clone(), list(s)
		}
	}
	producers, messages := s.Dedup().Tracked(22000)
	require.Zero(t, producers+messages)
	for range 300 * 5 / expireStep * 2 {
		s.EditDedup(window).Expire(22000)
	}
	require.Empty(t, list(s))
	require.Zero(t, s.Dedup().heapBytes)
}

func TestRedeliveryMatchesModel(t *testing.T) {
	s, name, random := New(), []byte("g"), rand.New(rand.NewPCG(1, 1))
	for i := range uint64(500) {
		s.Append(ID{Ms: i + 1}, [][]byte{name, name}, &Limits{NodeEntries: 10})
	}
	owner, _ := s.CreateGroup(name, ID{}, 0).CreateConsumer(name, 0)
	claimable := func(s *Stream) (ids []ID) {
		due, _ := s.EditGroup(name).Claimable(1e6, 0, 0)
		for _, p := range due {
			ids = append(ids, p.ID)
		}
		return ids
	}
	var released, delivered, cloned []ID
	clone := s.Clone()
	for now := range int64(5000) {
		id := ID{Ms: 1 + random.Uint64N(550)} // some do not exist
		same := func(other ID) bool { return other == id }
		released, delivered = slices.DeleteFunc(released, same), slices.DeleteFunc(delivered, same)
		switch g := s.EditGroup(name); random.IntN(3) {
		case 0:
			g.Ack(id)
		case 1:
			g.Release(id, 1)
			released = append(released, id)
		default:
			g.Put(Pending{ID: id, Time: now, Owner: owner})
			delivered = append(delivered, id)
		}
		if now%200 == 199 {
			require.Equal(t, cloned, claimable(clone))
			clone, cloned = s.Clone(), slices.DeleteFunc(slices.Concat(released, delivered), func(id ID) bool { return !s.Has(id) })
			require.Equal(t, cloned, claimable(s))
			require.Len(t, released, s.Group(name).Released())
			s.CheckMem()
		}
	}
}
