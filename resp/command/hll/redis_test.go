//go:build integration

package hll_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{"sparse-max": "hll-sparse-max-bytes"}, map[string]string{})
}
