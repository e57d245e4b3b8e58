package proc

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
)

// Compact reports whether the servers under test start with CompactDirectives.
func Compact() bool { return os.Getenv("SEXTANT_TEST_COMPACT") != "" }

// CompactDirectives turn on value compression and adaptive eviction.
var CompactDirectives = []string{"--value-compression", "yes", "--maxmemory-policy", "allkeys-adaptive"}

// withCompaction adds CompactDirectives. It keeps a test's own policy, unless that is just a way to evict any key.
func withCompaction(directives []string) []string {
	all := slices.Concat(CompactDirectives, directives)
	for i, word := range all {
		if word == "allkeys-lru" || word == "allkeys-random" {
			all[i] = "allkeys-adaptive"
		}
	}
	return all
}

// Document returns about 400 bytes of JSON that depend only on id, and that compress only with a dictionary.
func Document(id int) string {
	r := rand.New(rand.NewPCG(uint64(id), 0))
	return fmt.Sprintf(`{"session_id":"%016x%016x","user_id":%d,"email":"user%d@example.com","created_at":%d,"ip":"10.%d.%d.%d",`+
		`"user_agent":"Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/%d.0 Safari/537.36",`+
		`"roles":["customer","newsletter"],"preferences":{"locale":"en-US","theme":"dark","currency":"USD"},"cart_items":%d}`,
		r.Uint64(), r.Uint64(), id, id, 1.7e9+r.IntN(1e7), r.IntN(256), r.IntN(256), r.IntN(256), 100+r.IntN(30), r.IntN(20))
}
