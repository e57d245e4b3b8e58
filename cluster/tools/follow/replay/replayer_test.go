package replay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
)

// lists models a server that has only lists.
type lists map[string][]string

func bulk(text string) resp.Value { return resp.Value{Kind: resp.KindBulk, Str: []byte(text)} }

func (l lists) run(argv ...string) resp.Value {
	name, key := argv[0], argv[1]
	old, exists := l[key]
	switch {
	case name == "LPUSH":
		l[key] = slices.Concat(argv[2:], old)
	case name == "RPUSH":
		l[key] = slices.Concat(old, argv[2:])
	case name == "RESTORE":
		l[key] = strings.Fields(argv[3])
	case name == "PEXPIRETIME":
		return resp.Value{Kind: resp.KindInt, Int: -1}
	case name == "UNLINK":
		delete(l, key)
	case !exists:
		return resp.Value{Kind: resp.KindNull}
	case name == "DUMP":
		return bulk(strings.Join(old, " "))
	case name == "RENAME":
		delete(l, key)
		l[argv[2]] = old
	case name == "LMOVE":
		element := l.run(argv[3][:1]+"POP", key)
		l.run(argv[4][:1]+"PUSH", argv[2], element.Text())
		return element
	default:
		at := map[string]int{"LPOP": 0, "RPOP": len(old) - 1}[name]
		l[key] = slices.Delete(slices.Clone(old), at, at+1)
		if len(old) == 1 {
			delete(l, key)
		}
		return bulk(old[at])
	}
	return bulk("OK")
}

// rig is a Replayer between two models. The target rejects the commands for which reject holds.
type rig struct {
	*Replayer
	source, target lists
	queue          []func()
	offset         int64
	rounds         int
	reject         func() bool
}

func newRig() *rig {
	r := &rig{source: lists{}, target: lists{}, reject: func() bool { return false }}
	r.Replayer = NewReplayer(new(Exceptions), func(_ Key, handle func([]resp.Value), commands ...[]string) {
		r.queue = append(r.queue, func() {
			var replies []resp.Value
			for _, argv := range commands {
				if r.reject() {
					replies = append(replies, resp.Value{Kind: resp.KindError, Str: []byte("ERR rejected")})
				} else {
					replies = append(replies, r.target.run(argv...))
				}
			}
			handle(replies)
		})
	})
	return r
}

func (r *rig) write(t *testing.T, line string) {
	argv := strings.Fields(line)
	if r.source.run(argv...).IsNull() {
		return
	}
	effect, err := Translate(split.Table{"LPUSH": {SoleKey: 1}, "RPUSH": {SoleKey: 1}, "LPOP": {SoleKey: 1}}, 0, argv)
	require.NoError(t, err)
	r.offset++
	for _, step := range effect.Steps {
		r.Add(step, r.offset)
	}
}

// flush returns how many keys it had to copy from the source.
func (r *rig) flush() int {
	for more := true; more; more = r.Resume() {
		for _, send := range r.queue {
			send()
		}
		r.queue, r.rounds = nil, r.rounds+1
	}
	stale := r.exceptions.Stale()
	for _, key := range stale {
		delete(r.target, key.Name)
		if r.source[key.Name] != nil {
			r.target[key.Name] = r.source[key.Name]
		}
		r.exceptions.Copied(key, r.offset)
	}
	return len(stale)
}

func TestReplayerMatchesTheSource(t *testing.T) {
	keys, ends := []string{"a", "b", "c", "{a}1", "{a}2"}, []string{"LEFT", "RIGHT"}
	for seed := range uint64(200) {
		rng, r, faulty := rand.New(rand.NewPCG(seed, 0)), newRig(), seed%2 == 1
		r.reject = func() bool { return faulty && rng.IntN(30) == 0 }
		for i := range 300 {
			from, to := keys[rng.IntN(len(keys))], keys[rng.IntN(len(keys))]
			r.write(t, []string{
				"LPUSH " + from + " " + strconv.Itoa(i), "RPUSH " + from + " " + strconv.Itoa(i), "LPOP " + from, "RENAME " + from + " " + to,
				fmt.Sprint("LMOVE ", from, " ", to, " ", ends[rng.IntN(2)], " ", ends[rng.IntN(2)]),
			}[min(rng.IntN(7), 4)])
			if r.Full() || rng.IntN(40) == 0 {
				if copied := r.flush(); !faulty {
					require.Zero(t, copied, "seed %d", seed)
				}
				require.True(t, maps.EqualFunc(r.source, r.target, slices.Equal), "seed %d: %v and %v", seed, r.source, r.target)
			}
		}
	}
}

func TestQueueWorkersShareRoundTrips(t *testing.T) {
	r := newRig()
	for i := range 50 {
		r.write(t, "LPUSH waiting "+strconv.Itoa(i))
		r.write(t, "LMOVE waiting running RIGHT LEFT")
		r.write(t, "LMOVE running done RIGHT LEFT")
	}
	require.Zero(t, r.flush())
	require.Equal(t, 3, r.rounds)
	require.Equal(t, r.source, r.target)
}

func TestSortedSetMoveIsReplayedWithinASlot(t *testing.T) {
	for _, c := range []struct {
		to, rejected string
		stale        []Key
	}{
		{to: "{a}b"},
		{to: "b", stale: []Key{{0, "a"}, {0, "b"}}},
		{to: "{a}b", rejected: "a", stale: []Key{{0, "a"}, {0, "{a}b"}}},
		{to: "{a}b", rejected: "{a}b", stale: []Key{{0, "a"}, {0, "{a}b"}}},
	} {
		var exceptions Exceptions
		var replies []func()
		r := NewReplayer(&exceptions, func(_ Key, handle func([]resp.Value), _ ...[]string) {
			replies = append(replies, func() { handle([]resp.Value{bulk("moved")}) })
		})
		effect, err := Translate(nil, 0, []string{"ZMOVEMEMBER", "a", c.to, "NX", "MEMBERS", "1", "m"})
		require.NoError(t, err)
		r.Add(effect.Steps[0], 1)
		if c.rejected != "" { // the reply to an earlier command of the batch
			exceptions.MarkStale(Key{0, c.rejected})
		}
		for _, reply := range replies {
			reply()
		}
		require.ElementsMatch(t, c.stale, exceptions.Stale(), "%+v", c)
	}
}
