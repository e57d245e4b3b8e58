package api

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

type locateRequest struct {
	Key []byte `json:"key"`
}

// locate returns the databases that have a key of this name, which HOTKEYS does not report. It omits those that the user may not select.
func (s *server) locate(ctx context.Context, user credentials, in locateRequest) ([]int, error) {
	found, _, err := visitOwner(ctx, s, user, 0, in.Key, func(c *conn) ([]int, error) {
		found := []int{}
		for _, db := range databasesInUse(c) {
			var kind resp.Value
			err := c.selectDB(db)
			if err == nil {
				kind, err = c.do("TYPE", string(in.Key))
			}
			switch code := errorCode(err); {
			case code == "ASK", err == nil && kind.Text() != "none": // after ASK, the key may be on the target of a migration
				found = append(found, db)
			case err != nil && code != "NOPERM":
				return nil, err
			}
		}
		return found, nil
	})
	return found, err
}

// databasesInUse returns database 0, followed by the others that have keys if the user may run INFO.
func databasesInUse(c *conn) []int {
	info, _ := c.do("INFO", "keyspace") // optional
	databases := []int{0}
	for name := range resp.ParseInfo(info.Text()) {
		if db, err := strconv.Atoi(strings.TrimPrefix(name, "db")); err == nil && db > 0 {
			databases = append(databases, db)
		}
	}
	slices.Sort(databases)
	return databases
}
