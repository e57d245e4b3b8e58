package persist

import (
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/store/value"
)

// namedDatabase returns the database that a SELECT, MOVE or COPY names, the higher one of a SWAPDB, and 0 for any other command.
func namedDatabase(argv [][]byte) (db int) {
	switch {
	case value.EqualFold(argv[0], "select"), value.EqualFold(argv[0], "move"):
		db, _ = strconv.Atoi(string(argv[len(argv)-1]))
	case value.EqualFold(argv[0], "swapdb"):
		for _, word := range argv[1:] {
			n, _ := strconv.Atoi(string(word))
			db = max(db, n)
		}
	case value.EqualFold(argv[0], "copy"):
		for i := 3; i+1 < len(argv); i++ {
			if value.EqualFold(argv[i], "db") {
				db, _ = strconv.Atoi(string(argv[i+1]))
			}
		}
	}
	return db
}

// checkDatabase enforces AOFLoad.ClusterDatabases for the command at an offset. A SELECT of a missing database is skipped, because
// a file begins with the database of the previous write, and may never use it.
func (l *aofFile) checkDatabase(argv [][]byte, at int64) (skip bool, _ error) {
	limit, db := l.o.ClusterDatabases, namedDatabase(argv)
	switch {
	case limit == 0:
		return false, nil
	case value.EqualFold(argv[0], "select"):
		l.db = db
		return db >= limit, nil
	case max(db, l.db) < limit, value.EqualFold(argv[0], "multi"), value.EqualFold(argv[0], "exec"), value.EqualFold(argv[0], "replconf"):
		return false, nil
	}
	return false, fmt.Errorf("the append only file %s uses database %d (at offset %d), but cluster-databases is %d. Raise cluster-databases. "+
		"If only database 0 has keys now, you can instead start the server as before, complete a BGREWRITEAOF, and stop it",
		l.f.Name, max(db, l.db), at, limit)
}
