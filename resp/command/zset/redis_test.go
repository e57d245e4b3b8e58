//go:build integration

package zset_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"zset-max-listpack-entries": "zset-max-listpack-entries"}, map[string]string{
		"BZPOPMIN z 1e300": "7.0 takes the overflow for a negative number",
	})
}
