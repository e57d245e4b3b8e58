package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

func selectCommand(db int) []string { return []string{"SELECT", strconv.Itoa(db)} }

// keyspace returns the databases that have keys according to INFO, and their total. The list ascends and always includes 0.
func keyspace(info map[string]string) (dbs []int, keys int64) {
	dbs = []int{0}
	for name, text := range info {
		number, isDB := strings.CutPrefix(name, "db")
		if db, err := strconv.Atoi(number); isDB && err == nil {
			n, _ := strconv.ParseInt(attribute(text, "keys"), 10, 64)
			dbs, keys = append(dbs, db), keys+n
		}
	}
	slices.Sort(dbs)
	return slices.Compact(dbs), keys
}

// databases returns 0 and the other databases that have keys.
func (r *remote) databases(ctx context.Context) ([]int, error) {
	info, err := r.info(ctx, "INFO", "keyspace")
	dbs, _ := keyspace(info)
	return dbs, err
}

// checkDatabases fails unless the node lets this user select each of dbs.
func (r *remote) checkDatabases(ctx context.Context, dbs ...int) error {
	for _, db := range dbs {
		if _, err := r.exchangeIn(ctx, db, queryTimeout); errorCode(err) == "ERR" {
			return resp.Errorf("ERR database %d is in use, but cluster-databases is too low for it on %s", db, r.addr)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// checkDatabasesFit fails if the target of a migration lacks a database that the source uses.
func checkDatabasesFit(ctx context.Context, from, to *remote) error {
	dbs, err := from.databases(ctx)
	if err != nil {
		return err
	}
	return to.checkDatabases(ctx, dbs...)
}

// exchangeIn is exchange in a database. The connection returns to database 0. The commands run even if SELECT fails, so the
// caller must have used the database before it sends a write.
func (r *remote) exchangeIn(ctx context.Context, db int, timeout time.Duration, commands ...[]string) ([]resp.Value, error) {
	if db == 0 {
		return r.exchange(ctx, timeout, commands...)
	}
	replies, err := r.exchange(ctx, timeout, slices.Concat([][]string{selectCommand(db)}, commands, [][]string{selectCommand(0)})...)
	if err != nil {
		return nil, err
	}
	last := len(replies) - 1
	if err := firstError([]resp.Value{replies[0], replies[last]}); err != nil {
		r.disconnect()
		return nil, fmt.Errorf("SELECT: %w", err)
	}
	return replies[1:last], nil
}

// callIn is call in a database; see exchangeIn.
func (r *remote) callIn(ctx context.Context, db int, timeout time.Duration, argv ...string) (resp.Value, error) {
	replies, err := r.exchangeIn(ctx, db, timeout, argv)
	if err != nil {
		return resp.Value{}, err
	}
	return replies[0], replies[0].Err()
}

// totalKeys sums DBSIZE over all databases. Unlike INFO, it is exact during an atomic migration.
func (r *remote) totalKeys(ctx context.Context) (keys int64, err error) {
	dbs, err := r.databases(ctx)
	if err != nil {
		return 0, err
	}
	for _, db := range dbs {
		size, err := r.callIn(ctx, db, replyTimeout, "DBSIZE")
		if err != nil {
			return 0, err
		}
		keys += size.Int
	}
	return keys, nil
}

// slotContents says how many keys a slot has, and in which databases.
type slotContents struct {
	keys int64
	dbs  []int
}

// contentsOf returns the contents of those slots that have keys to migrate.
func (r *remote) contentsOf(ctx context.Context, slots *slot.Set) (map[slot.Slot]slotContents, error) {
	info, err := r.info(ctx, "INFO")
	if err != nil {
		return nil, err
	}
	dbs, _ := keyspace(info)
	if vitals(info).number("migrate_unconfirmed_keys") > 0 { // an empty database may have deletions to migrate
		n, _ := strconv.Atoi(r.setting(ctx, "databases"))
		if n > 1 && errorCode(r.checkDatabases(ctx, 1)) == "ERR" { // the shard keeps to database 0
			n = 1
		}
		for db := range n {
			if !slices.Contains(dbs, db) {
				dbs = append(dbs, db)
			}
		}
	}
	contents := map[slot.Slot]slotContents{}
	for _, db := range dbs {
		counts, err := r.pipelineIn(ctx, db, perSlot(slots, "COUNTKEYSINSLOT"))
		if err != nil {
			return nil, err
		}
		for i, s := range slotList(slots) {
			if c := contents[s]; counts[i].Int > 0 {
				contents[s] = slotContents{c.keys + counts[i].Int, append(c.dbs, db)}
			}
		}
	}
	return contents, nil
}
