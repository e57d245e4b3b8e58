package session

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

func SelectCommand(db int) []string { return []string{"SELECT", strconv.Itoa(db)} }

// Keyspace returns the databases that have keys according to INFO, and their total. The list ascends and always includes 0.
func Keyspace(info map[string]string) (dbs []int, keys int64) {
	dbs = []int{0}
	for name, text := range info {
		number, isDB := strings.CutPrefix(name, "db")
		if db, err := strconv.Atoi(number); isDB && err == nil {
			n, _ := strconv.ParseInt(Attribute(text, "keys"), 10, 64)
			dbs, keys = append(dbs, db), keys+n
		}
	}
	slices.Sort(dbs)
	return slices.Compact(dbs), keys
}

// Databases returns 0 and the other databases that have keys.
func (r *Remote) Databases(ctx context.Context) ([]int, error) {
	info, err := r.Info(ctx, "INFO", "keyspace")
	dbs, _ := Keyspace(info)
	return dbs, err
}

// CheckDatabases fails unless the node lets this user select each of dbs.
func (r *Remote) CheckDatabases(ctx context.Context, dbs ...int) error {
	for _, db := range dbs {
		if _, err := r.ExchangeIn(ctx, db, QueryTimeout); ErrorCode(err) == "ERR" {
			return resp.Errorf("ERR database %d is in use, but cluster-databases is too low for it on %s", db, r.Addr)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// CheckDatabasesFit fails if the target of a migration lacks a database that the source uses.
func CheckDatabasesFit(ctx context.Context, from, to *Remote) error {
	dbs, err := from.Databases(ctx)
	if err != nil {
		return err
	}
	return to.CheckDatabases(ctx, dbs...)
}

// ExchangeIn is exchange in a database. The connection returns to database 0. The commands run even if SELECT fails, so the
// caller must have used the database before it sends a write.
func (r *Remote) ExchangeIn(ctx context.Context, db int, timeout time.Duration, commands ...[]string) ([]resp.Value, error) {
	if db == 0 {
		return r.Exchange(ctx, timeout, commands...)
	}
	replies, err := r.Exchange(ctx, timeout, slices.Concat([][]string{SelectCommand(db)}, commands, [][]string{SelectCommand(0)})...)
	if err != nil {
		return nil, err
	}
	last := len(replies) - 1
	if err := FirstError([]resp.Value{replies[0], replies[last]}); err != nil {
		r.Disconnect()
		return nil, fmt.Errorf("SELECT: %w", err)
	}
	return replies[1:last], nil
}

// CallIn is call in a database; see ExchangeIn.
func (r *Remote) CallIn(ctx context.Context, db int, timeout time.Duration, argv ...string) (resp.Value, error) {
	replies, err := r.ExchangeIn(ctx, db, timeout, argv)
	if err != nil {
		return resp.Value{}, err
	}
	return replies[0], replies[0].Err()
}

// TotalKeys sums DBSIZE over all databases. Unlike INFO, it is exact during an atomic migration.
func (r *Remote) TotalKeys(ctx context.Context) (keys int64, err error) {
	dbs, err := r.Databases(ctx)
	if err != nil {
		return 0, err
	}
	for _, db := range dbs {
		size, err := r.CallIn(ctx, db, ReplyTimeout, "DBSIZE")
		if err != nil {
			return 0, err
		}
		keys += size.Int
	}
	return keys, nil
}

// SlotContents says how many keys a slot has, and in which databases.
type SlotContents struct {
	Keys int64
	Dbs  []int
}

// ContentsOf returns the contents of those slots that have keys to migrate.
func (r *Remote) ContentsOf(ctx context.Context, slots *slot.Set) (map[slot.Slot]SlotContents, error) {
	info, err := r.Info(ctx, "INFO")
	if err != nil {
		return nil, err
	}
	dbs, _ := Keyspace(info)
	if Vitals(info).Number("migrate_unconfirmed_keys") > 0 { // an empty database may have deletions to migrate
		n, _ := strconv.Atoi(r.Setting(ctx, "databases"))
		if n > 1 && ErrorCode(r.CheckDatabases(ctx, 1)) == "ERR" { // the shard keeps to database 0
			n = 1
		}
		for db := range n {
			if !slices.Contains(dbs, db) {
				dbs = append(dbs, db)
			}
		}
	}
	contents := map[slot.Slot]SlotContents{}
	for _, db := range dbs {
		counts, err := r.pipelineIn(ctx, db, PerSlot(slots, "COUNTKEYSINSLOT"))
		if err != nil {
			return nil, err
		}
		for i, s := range SlotList(slots) {
			if c := contents[s]; counts[i].Int > 0 {
				contents[s] = SlotContents{c.Keys + counts[i].Int, append(c.Dbs, db)}
			}
		}
	}
	return contents, nil
}
