package health

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPolicyBehindCacheDatabasesIsReported(t *testing.T) {
	for policy, want := range map[string]int{"noeviction": 0, "allkeys-lru": 1} {
		report := &Report{Settings: map[string]string{"maxmemory-policy": policy, "maxmemory-cache-databases": "1"}}
		assert.Len(t, drift([]Member{{ID: "a", Report: report}, {ID: "b", Report: report}}), want, policy)
	}
}
