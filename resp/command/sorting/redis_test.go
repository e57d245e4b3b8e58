//go:build integration

package sorting_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{
		"list-max-listpack-size": "list-max-listpack-size", "zset-max-listpack-entries": "zset-max-listpack-entries",
	}, map[string]string{})
}
