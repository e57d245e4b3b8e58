package command

import (
	"math"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/store/value"
)

// Selection is the database in which a call runs, and the number of databases.
type Selection struct{ DB, Databases int }

// Selection returns the selection of the running call.
func (c *Ctx) Selection() Selection { return Selection{c.Txn.DB(), c.Txn.Store().Databases()} }

// named parses argv[word] as the number of a database that exists.
func (s Selection) named(argv [][]byte, word int) (db int, ok bool) {
	if word == 0 || word >= len(argv) {
		return 0, false
	}
	n, ok := value.ParseInt(argv[word])
	return int(n), ok && n >= 0 && n < int64(s.Databases)
}

// After returns the selection that follows a call. Only a valid SELECT changes it.
func (s Selection) After(c *Command, argv [][]byte) Selection {
	if c.lower == "select" {
		if db, ok := s.named(argv, 1); ok {
			s.DB = db
		}
	}
	return s
}

// Destination returns the other database that a MOVE or COPY writes to.
func (s Selection) Destination(c *Command, argv [][]byte) (db int, ok bool) {
	db, ok = s.named(argv, c.destinationWord(argv))
	return db, ok && db != s.DB
}

// NamesDatabase reports whether an argument of the call is a database other than 0.
func (c *Command) NamesDatabase(argv [][]byte) bool {
	names := func(word int) bool {
		db, ok := Selection{Databases: math.MaxInt}.named(argv, word)
		return ok && db != 0
	}
	if c.lower == "select" || c.lower == "swapdb" {
		return names(1) || names(2)
	}
	return names(c.destinationWord(argv))
}

// destinationWord returns the position of the destination database, or 0.
func (c *Command) destinationWord(argv [][]byte) int {
	switch c.lower {
	case "move":
		return 2
	case "copy":
		for i := len(argv) - 2; i >= 3; i-- { // the last DB option counts
			if Is(argv[i], "DB") {
				return i + 1
			}
		}
	}
	return 0
}

// deniedDatabase reports whether a call uses a database that rules do not allow, and the word that names it, or 0. A database
// that does not exist is left for the handler to refuse.
func (c *Command) deniedDatabase(rules *acl.Selector, in Selection, argv [][]byte) (word int, denied bool) {
	if rules.AllDatabases() {
		return 0, false
	}
	forbids := func(word int) bool {
		db, ok := in.named(argv, word)
		return ok && !rules.MayAccess(db)
	}
	switch c.lower {
	case "select", "swapdb":
		if forbids(1) {
			return 1, true
		}
		return 2, forbids(2)
	case "flushall", "trimslots", "cluster|flushslot", "cluster|migrateslots", "cluster|cancelslotmigrations", "cluster|migration", "cluster|transferslots",
		"cluster|forward":
		for db := range in.Databases {
			if !rules.MayAccess(db) {
				return 0, true
			}
		}
		return 0, false
	case "cluster|getkeysinslot", "cluster|countkeysinslot":
		return 0, !rules.MayAccess(in.DB)
	}
	if word := c.destinationWord(argv); forbids(word) {
		return word, true
	}
	plainExec := c.Flags&Queued != 0 && len(argv) == 1
	usesData := c.categories&(CatKeyspace|CatRead|CatWrite) != 0 || c.HasKeys() && c.Flags&PubSub == 0 && !plainExec
	return 0, usesData && !rules.MayAccess(in.DB)
}
