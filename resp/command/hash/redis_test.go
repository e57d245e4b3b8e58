//go:build integration

package hash_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{
		"entries": "hash-max-listpack-entries", "value": "hash-max-listpack-value",
	}, map[string]string{
		"OBJECT ENCODING many": "7.2 makes a table of more pairs than a listpack may have, 7.0 counts the fields they make",
	})
}
