package acl

import (
	"errors"
	"slices"
	"strconv"
	"strings"
)

// ErrDatabaseRange refuses a db= rule with a negative or huge number.
var ErrDatabaseRange = errors.New("The provided database ID is out of range") //nolint:staticcheck // Valkey's reply

// AllDatabases reports whether s has no database restriction.
func (s *Selector) AllDatabases() bool { return s.databases == nil }

// MayAccess reports whether s allows a database.
func (s *Selector) MayAccess(db int) bool {
	_, listed := slices.BinarySearch(s.databases, db)
	return listed || s.AllDatabases()
}

// Databases returns the rule db=..., or "" if s lists no database.
func (s *Selector) Databases() string {
	var rule []byte
	separator := "db="
	for _, db := range s.databases {
		rule, separator = strconv.AppendInt(append(rule, separator...), int64(db), 10), ","
	}
	return string(rule)
}

// setDatabases replaces the allowed databases with a list such as "0,3".
func (s *Selector) setDatabases(list string) error {
	var dbs []int
	for word := range strings.SplitSeq(list, ",") {
		db, err := strconv.ParseInt(word, 10, 32)
		switch {
		case errors.Is(err, strconv.ErrSyntax):
			return ErrSyntax
		case err != nil || db < 0:
			return ErrDatabaseRange
		}
		dbs = append(dbs, int(db))
	}
	slices.Sort(dbs)
	s.databases = slices.Compact(dbs)
	return nil
}
