//go:build integration

package bitmap_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"max-bulk": "proto-max-bulk-len"}, map[string]string{})
}
