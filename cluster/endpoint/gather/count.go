package gather

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file adds up the keys of all shards, and counts a key once while it moves between them.

const (
	// maxMovingKeys bounds the time for which ListMovingKeys holds the stripes.
	maxMovingKeys = 100_000
	// A listed key has its database, the hash of its name, and 1 if it expires.
	movingKeyBytes = 4 + 8 + 1

	errTooManyMoving resp.Error = "TRYAGAIN The keys cannot be counted while a large slot is migrated key by key"
	errSlotNotHeld   resp.Error = "TRYAGAIN A script in a transaction across shards cannot list the keys of other slots while they are migrated"
)

// ListMovingKeys encodes the keys of the open slots for CLUSTER LOCALSTATE MOVING. It refuses if t does not hold one of them.
func ListMovingKeys(t *store.Txn, databases int, open *slot.Set) (list []byte, refusal resp.Error) {
	for s := range open.All {
		if !t.Holds(s) {
			return nil, errSlotNotHeld
		}
	}
	defer t.SelectDB(t.DB())
	total := 0
	for db := range databases {
		t.SelectDB(db)
		for s := range open.All {
			total += t.CountInSlot(s)
		}
	}
	if total > maxMovingKeys {
		return nil, errTooManyMoving
	}
	list, hash := make([]byte, 0, total*movingKeyBytes), fnv.New64a()
	for db := range databases {
		t.SelectDB(db)
		add := func(e store.Entry) {
			hash.Reset()
			hash.Write(e.Key())
			list = append(hash.Sum(binary.BigEndian.AppendUint32(list, uint32(db))), 0)
			if e.ExpireAt() != store.NoExpire {
				list[len(list)-1] = 1
			}
		}
		for s := range open.All {
			for pos := t.WalkSlot(s, 0, maxMovingKeys, add); pos != 0; {
				pos = t.WalkSlot(s, pos, maxMovingKeys, add)
			}
		}
	}
	return list, ""
}

// keyCount is the size of a database, or a correction of it.
type keyCount struct{ keys, expires int64 }

// census is the replies of all shards to a command that counts keys, and what their sums lack in each database.
type census struct {
	replies    []resp.Value
	correction map[int]keyCount
}

// countKeys runs argv on all shards for a client's command cmd. Without exact, it does not list the moving keys, which delays the
// shards' other clients, and may count some twice.
func countKeys(ctx context.Context, c *endpoint.Client, cmd *command.Command, argv [][]byte, exact bool) (result census, _ error) {
	err := untilSettled(ctx, c, func() (bool, error) {
		agreed := true
		settled, err := withCoverage(ctx, c, func(shards []endpoint.Shard, open bool) (err error) {
			if open && exact {
				result, agreed, err = countMoving(ctx, c, shards, cmd, argv)
				return err
			}
			replies, err := toShards(ctx, c, shards, endpoint.Call{Argv: argv, Idempotent: true})
			result, agreed = census{}, true
			for i := 0; i < len(replies) && err == nil; i++ {
				result.replies = append(result.replies, replies[i].Value())
			}
			return err
		})
		return settled && agreed, err
	})
	return result, err
}

// countMoving counts the keys of open slots by name. A key reaches the target before it leaves the source, so two passes cannot both
// miss it. agreed is false if the shards have different key groups, under which moved keys show on two shards or on none.
func countMoving(ctx context.Context, c *endpoint.Client, shards []endpoint.Shard, cmd *command.Command, argv [][]byte) (result census, agreed bool, _ error) {
	list := words("CLUSTER", "LOCALSTATE", "MOVING")
	first, err := toShards(ctx, c, shards, endpoint.Call{Argv: list, AsNode: true, For: cmd, Idempotent: true})
	if err != nil {
		return census{}, false, err
	}
	second, err := toShards(ctx, c, shards, endpoint.Call{Multi: [][][]byte{argv, list}, AsNode: true, Idempotent: true})
	if err != nil {
		return census{}, false, err
	}
	var earlier, counted [][]byte
	var digests []string
	for i := range shards {
		before, both := first[i].Value(), second[i].Value().Elems
		for _, reply := range both {
			if err := reply.Err(); err != nil {
				return census{}, false, err
			}
		}
		if len(both) != 2 || !isMovingList(before) || !isMovingList(both[1]) {
			return census{}, false, errMalformed
		}
		if digest := both[1].Elems[0].Text(); digest != "" {
			digests = append(digests, digest)
		}
		result.replies = append(result.replies, both[0])
		earlier, counted = append(earlier, before.Elems[1].Str), append(counted, both[1].Elems[1].Str)
	}
	result.correction = correction(earlier, counted)
	return result, len(slices.Compact(digests)) <= 1, nil
}

func isMovingList(v resp.Value) bool {
	return len(v.Elems) == 2 && len(v.Elems[1].Str)%movingKeyBytes == 0
}

// correction returns what to add to sums that include each key of the counted lists, so that they have each key of any list once.
func correction(earlier, counted [][]byte) map[int]keyCount {
	result, seen := map[int]keyCount{}, map[[movingKeyBytes - 1]byte]bool{}
	for i, list := range slices.Concat(counted, earlier) {
		for key := range slices.Chunk(list, movingKeyBytes) {
			id, change := [movingKeyBytes - 1]byte(key), int64(0)
			if !seen[id] {
				change++
			}
			seen[id] = true
			if i < len(counted) {
				change--
			}
			db := int(binary.BigEndian.Uint32(key))
			result[db] = keyCount{result[db].keys + change, result[db].expires + change*int64(key[len(id)])}
		}
	}
	return result
}
