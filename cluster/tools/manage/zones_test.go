package manage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/store/slot"
)

func TestCreateSeparatesCopiesByZone(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		shards, replicas := 3+rng.IntN(5), 1+rng.IntN(2)
		var places []Place
		var zones []string
		// A perfect placement exists if no zone has more nodes than there are shards.
		for size := map[string]int{}; len(places) < shards*(replicas+1); {
			if zone := fmt.Sprint("z", rng.IntN(3)); size[zone] < shards {
				size[zone]++
				zones, places = append(zones, zone), append(places, Place{Host: fmt.Sprint(zone, "-", rng.IntN(2))})
			}
		}
		plan, err := CreateInZones(places, zones, replicas)
		require.NoError(t, err)
		copies, used := map[string]bool{}, slices.Clone(plan.Primaries)
		for _, p := range plan.Primaries {
			copies[fmt.Sprint(p, zones[p])] = true
		}
		for _, a := range plan.Replicas {
			copies[fmt.Sprint(a.Primary, zones[a.Replica])] = true
			used = append(used, a.Replica)
		}
		require.Len(t, copies, len(places), "zones %v, plan %+v", zones, plan)
		slices.Sort(used)
		require.Len(t, slices.Compact(used), len(places))
	}
}

func TestAddedReplicasAvoidTheZoneOfTheirShard(t *testing.T) {
	for _, order := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		var nodes []nodelist.Node
		for i, zone := range []string{"a", "b", "c"} {
			nodes = append(nodes, nodelist.Node{ID: zone, Zone: zone})
			nodes[i].Slots.Add(slot.Slot(i))
		}
		copies := map[string]bool{"aa": true, "bb": true, "cc": true}
		for zone := range strings.SplitSeq(order+order, "") {
			home := HomeInZone(nodes, "host", zone)
			copies[home.ID+zone] = true
			nodes = append(nodes, nodelist.Node{Zone: zone, Flags: []string{"slave"}, Primary: home.ID})
		}
		assert.Len(t, copies, 9, order)
	}
}
