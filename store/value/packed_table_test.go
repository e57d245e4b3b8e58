package value_test

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// randomMember returns integers and strings on both sides of the limits of Listpack and PackedTable.
func randomMember(r *rand.Rand) []byte {
	id := strconv.Itoa(r.IntN(3))
	return []byte(strings.Repeat("m", []int{0, 0, 1, 63, 64, 300, 300, 1500, 1, 0, 5000}[r.IntN(9+r.IntN(3))]) + id)
}

// packedAndPlainLimits returns the default limits with and without the PackedTable encoding.
func packedAndPlainLimits() [2]value.Limits {
	limits := [2]value.Limits{value.DefaultLimits(), value.DefaultLimits()}
	limits[1].PackedEntries = 0
	return limits
}

func TestPackedSetMatchesTable(t *testing.T) {
	limits, packed := packedAndPlainLimits(), 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var sets [2]kept
		for range 25 {
			member, remove := randomMember(r), r.IntN(3) == 0 && (sets[0].payload != nil || sets[0].o != nil)
			var changed [2]bool
			var members [2][]string
			for i := range sets {
				k := &sets[i]
				e := value.EditSet(k.enc, k.payload, k.o, nil, &limits[i])
				if remove {
					changed[i] = e.Remove(member)
				} else {
					changed[i] = e.Add(member)
				}
				k.store(e.Result())
				value.SetOf(k.enc, k.payload, k.o).Each(func(m []byte) bool {
					members[i] = append(members[i], string(m))
					return true
				})
			}
			require.Equal(t, changed[1], changed[0], "seed %d", seed)
			require.ElementsMatch(t, members[1], members[0], "seed %d", seed)
			require.Equal(t, sets[1].enc, sets[0].enc.Reported(), "seed %d", seed)
			if sets[0].enc == value.PackedTable {
				packed++
				require.LessOrEqual(t, len(members[0]), limits[0].PackedEntries)
			}
		}
	}
	require.Greater(t, packed, 500)
}

func TestPackedHashMatchesTable(t *testing.T) {
	type field struct {
		value     string
		expiresAt int64
	}
	limits, seen := packedAndPlainLimits(), map[value.Encoding]int{}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var hashes [2]kept
		for range 25 {
			name, val, op, at := bytes.Repeat([]byte("f"), 1+6*r.IntN(12)), randomMember(r), r.IntN(8), r.Int64N(10)
			var changed [2]bool
			var fields [2]map[string]field
			var nextExpiry [2]int64
			for i := range hashes {
				k := &hashes[i]
				hashEdit(k, new([]byte), limits[i], func(e *value.HashEdit) {
					switch op {
					case 0:
						changed[i] = e.Delete(name)
					case 1:
						n, _ := e.RemoveDue(at, 100, func([]byte) {})
						changed[i] = n > 0
					case 2, 3:
						changed[i] = e.SetKeeping(name, val)
						e.SetExpiry(name, at)
					default:
						changed[i] = e.Set(name, val)
					}
				})
				fields[i], nextExpiry[i] = map[string]field{}, value.NextFieldExpiry(value.Hash, k.enc, k.payload, k.o)
				value.HashOf(k.enc, k.payload, k.o, 0).EachTimed(func(f, v []byte, at int64) bool {
					fields[i][string(f)] = field{string(v), at}
					return true
				})
			}
			require.Equal(t, changed[1], changed[0], "seed %d", seed)
			require.Equal(t, fields[1], fields[0], "seed %d", seed)
			require.Equal(t, nextExpiry[1], nextExpiry[0], "seed %d", seed)
			require.Equal(t, hashes[1].enc, hashes[0].enc.Reported(), "seed %d", seed)
			seen[hashes[0].enc]++
			if hashes[0].o == nil {
				require.LessOrEqual(t, len(hashes[0].payload), 4<<10)
			}
		}
	}
	require.Greater(t, min(seen[value.PackedTable], seen[value.PackedTableEx], seen[value.Hashtable]), 200)
}
