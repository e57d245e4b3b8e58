package persist

import "strconv"

// namedDatabase returns the database that a SELECT, MOVE or COPY names, and 0 for any other command.
func namedDatabase(argv [][]byte) (db int) {
	switch {
	case isWord(argv[0], "select"), isWord(argv[0], "move"):
		db, _ = strconv.Atoi(string(argv[len(argv)-1]))
	case isWord(argv[0], "copy"):
		for i := 3; i+1 < len(argv); i++ {
			if isWord(argv[i], "db") {
				db, _ = strconv.Atoi(string(argv[i+1]))
			}
		}
	}
	return db
}
