//go:build integration

package set_test

import (
	"testing"

	"github.com/sextantdb/sextant/resp/command/commandtest"
)

func TestAgainstRedis(t *testing.T) {
	commandtest.AgainstRedis(t, "testdata/*.txt", map[string]string{
		"intset": "set-max-intset-entries", "lazy-server-del": "lazyfree-lazy-server-del",
	}, known)
}

// known are calls that 7.0 answers otherwise than 7.2.
var known = map[string]string{
	"SMEMBERS s": "7.0 has no listpacks of members and answers in the order of its hash table",
	"SMEMBERS t": "the same",
	"SPOP p 5":   "7.0 propagates DEL whatever lazyfree-lazy-server-del says",
}
