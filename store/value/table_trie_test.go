package value

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// jobQueue uses a table as a client does that adds jobs and removes the first ones that a scan returns.
type jobQueue struct {
	tab   *table
	model map[string]string
	added int
}

func newJobQueue(typ Type, backlog int) *jobQueue {
	q := &jobQueue{tab: newTable(typ), model: map[string]string{}}
	q.add(backlog)
	return q
}

func (q *jobQueue) add(n int) (keys []string) {
	for range n {
		q.added++
		key := fmt.Sprint("job:", q.added)
		q.tab.set([]byte(key), nil)
		q.model[key] = ""
		keys = append(keys, key)
	}
	return keys
}

func (q *jobQueue) take(n int) {
	var keys []string
	for cursor := uint64(0); len(keys) < n; {
		cursor = q.tab.scan(cursor, n, func(key, _ []byte, _ int64) { keys = append(keys, string(key)) })
	}
	for _, key := range keys[:n] {
		q.tab.remove([]byte(key))
		delete(q.model, key)
	}
}

func (q *jobQueue) run(jobs int) {
	for range jobs / 200 {
		q.add(200)
		q.take(200)
	}
}

func TestDrainedTableKeepsItsSize(t *testing.T) {
	q := newJobQueue(Set, 2000)
	fresh := q.tab.MemBytes()
	for range 10 {
		clone, cloned := q.tab.Clone().(*table), maps.Clone(q.model)
		q.run(30000)
		checkTable(t, q.tab, q.model)
		checkTable(t, clone, cloned)
		require.Less(t, q.tab.MemBytes(), 2*fresh)
	}
	require.NotNil(t, q.tab.trie)
	checkTable(t, tableMemory{}.repack(q.tab).(*table), q.model)

	for key := range maps.Clone(q.model) {
		q.add(1)
		q.tab.remove([]byte(key))
		delete(q.model, key)
	}
	q.add(8000)
	checkTable(t, q.tab, q.model)
	require.Nil(t, q.tab.trie, "evenly distributed hashes need no trie")

	for len(q.model) > 0 {
		q.take(1000)
		checkTable(t, q.tab, q.model)
	}
	require.Len(t, q.tab.dir, 1)
}

func TestOpenScanOfDrainedTableReturnsEachRemainingMemberOnce(t *testing.T) {
	q := newJobQueue(Set, 2000)
	for range 3 {
		before, seen := maps.Clone(q.model), map[string]int{}
		for cursor, calls := uint64(0), 0; calls == 0 || cursor != 0; calls++ {
			require.Less(t, calls, 1000, "the scan does not end")
			cursor = q.tab.scan(cursor, 50, func(key, _ []byte, _ int64) { seen[string(key)]++ })
			q.run(600)
		}
		for key := range before {
			if _, stays := q.model[key]; stays {
				require.Equal(t, 1, seen[key], key)
			}
		}
	}
	require.NotNil(t, q.tab.trie)
}

func TestDrainedHashExpiresFields(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	q, times := newJobQueue(Hash, 0), map[string]int64{}
	for round := range 400 {
		for _, key := range q.add(200) {
			times[key] = 1 + r.Int64N(1000)
			q.tab.setTime([]byte(key), times[key])
		}
		if round >= 10 {
			q.take(200)
		}
	}
	require.NotNil(t, q.tab.trie)
	for now := int64(101); now <= 1001; now += 100 {
		before := len(q.model)
		maps.DeleteFunc(q.model, func(key, _ string) bool { return times[key] < now })
		require.Equal(t, before-len(q.model), q.tab.countDue(now))
		q.tab.removeDue(now, before, func([]byte) {})
		checkTable(t, q.tab, q.model)
	}
	require.Zero(t, q.tab.firstTime())
}

func TestDrainedSetSupportsAlgebraAndSampling(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	q := newJobQueue(Set, 1000)
	q.run(50000)
	q.add(300)
	require.NotNil(t, q.tab.trie)

	kept := map[string]string{}
	half := q.tab.filter(func(member []byte) bool {
		if r.IntN(2) == 0 {
			return false
		}
		kept[string(member)] = ""
		return true
	})
	checkTable(t, half, kept)

	var probe SetProbe
	probe.Init(SetView{t: q.tab}, SetView{t: half})
	q.tab.each(func(member, _ []byte) bool {
		_, want := kept[string(member)]
		require.Equal(t, want, probe.Next(member))
		return true
	})

	counts := map[string]int{}
	for range 100 * len(q.model) {
		member, _ := q.tab.random(r.Uint64)
		counts[string(member)]++
	}
	for member := range q.model {
		require.InDelta(t, 100, counts[member], 70, member)
	}
}
