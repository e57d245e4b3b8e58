package stream

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func appendEntry(s *Stream) {
	s.Append(ID{Ms: s.Last.Ms + 1}, [][]byte{{'f'}, {'v'}}, &Limits{NodeEntries: 5})
}

func deliverAll(s *Stream, group []byte) *Group {
	s.CreateGroup(group, ID{}, 0)
	g := s.EditGroup(group)
	owner, _ := g.CreateConsumer(group, 0)
	for it := s.Range(ID{Ms: g.Last.Ms + 1}, MaxID, false); it.Next(); {
		g.Put(Pending{ID: it.ID, Owner: owner})
		g.Last = it.ID
	}
	return g
}

func TestTrimAckedMatchesAFullScan(t *testing.T) {
	for seed := range uint64(40) {
		r, s := rand.New(rand.NewPCG(seed, 0)), New()
		for range 2000 {
			group, id := []byte{byte(r.IntN(2))}, ID{Ms: s.Last.Ms - r.Uint64N(min(s.Last.Ms, 60)+1)}
			switch op := r.IntN(200); {
			case op == 0:
				s.DestroyGroup(group)
			case op == 1:
				deliverAll(s, group).RemoveConsumer(0)
			case op == 2:
				s.Clone().TrimAcked(&Trim{})
			case op == 3:
				deliverAll(s, group).Last = id
			case op < 10:
				s.Delete(id)
			case op < 70:
				appendEntry(s)
			case op < 160:
				deliverAll(s, group).Ack(id)
			default:
				trim := &Trim{ByID: op%2 == 0, MinID: id, MaxLen: r.Uint64N(80)}
				want := s.Oldest(trim, func(id ID) bool {
					return s.pending(id) || slices.ContainsFunc(s.groups, func(g *Group) bool { return g.Last.Compare(id) < 0 })
				})
				require.Equal(t, want, s.TrimAcked(trim), "seed %d", seed)
				s.CheckMem()
			}
		}
	}
}

func TestTrimAckedReadsPendingEntriesOnce(t *testing.T) {
	s := New()
	for range 100 {
		appendEntry(s)
	}
	g := deliverAll(s, []byte("g"))
	require.Empty(t, s.TrimAcked(&Trim{}))
	require.Nil(t, s.nextToScan())
	g.Ack(ID{Ms: 52})
	require.Equal(t, ID{Ms: 51}, s.nextToScan().id)
	require.Equal(t, []ID{{Ms: 52}}, s.TrimAcked(&Trim{}))
	require.Nil(t, s.nextToScan())
}
