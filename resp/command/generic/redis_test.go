//go:build integration

package generic_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"lazy-expire": "lazyfree-lazy-expire"}, map[string]string{
		"KEYS h?llo": "in no order", "KEYS h[ae]llo": "in no order", "TTL k": "the clock runs",
	})
}
