//go:build integration

package geo_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"zset-max-listpack-entries": "zset-max-listpack-entries"}, map[string]string{
		"ZRANGE dist 0 -1 WITHSCORES": "Go's sine and glibc's may differ in the last bit",
	})
}
