//go:build integration

package txn_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) { commandtest.AgainstRedis(t, "testdata/*.txt", nil, nil) }
