//go:build integration

package list_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"list-max-listpack-size": "list-max-listpack-size"}, map[string]string{
		"BLPOP l 1e300": "7.0 takes the overflow for a negative number",
	})
}
