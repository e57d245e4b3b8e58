package persist

import (
	"strconv"

	"github.com/sextantdb/sextant/store/value"
)

// namedDatabase returns the database that a SELECT, MOVE or COPY names, and 0 for any other command.
func namedDatabase(argv [][]byte) (db int) {
	switch {
	case value.EqualFold(argv[0], "select"), value.EqualFold(argv[0], "move"):
		db, _ = strconv.Atoi(string(argv[len(argv)-1]))
	case value.EqualFold(argv[0], "copy"):
		for i := 3; i+1 < len(argv); i++ {
			if value.EqualFold(argv[i], "db") {
				db, _ = strconv.Atoi(string(argv[i+1]))
			}
		}
	}
	return db
}
