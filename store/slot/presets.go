package slot

import (
	"slices"
)

// preset is the key group for the default key names of a library.
type preset struct {
	words []string // the name, and then the prefixes
	// isID, if set, recognizes the ids that the library passes to scripts in the place of keys.
	isID func(word []byte) bool
}

// A preset must never gain keys, because a node that has it in its configuration would try to change the groups of an existing cluster.
var presets = []preset{
	{words: []string{"bee-queue", "bq:"}},
	{words: []string{"bottleneck", "b_"}},
	{words: []string{"bull", "bull:"}},
	{words: []string{"cacheops", "as:", "asp:", "conj:", "q:", "schemes:"}},
	// The default queue is named like the group, so it has the group's slot without the prefix "celery", which results share.
	{words: []string{"celery", "_kombu.", "celery\x06\x16", "unacked"}},
	{words: []string{"channels", "asgi"}},
	{words: []string{"docket", "docket:"}},
	{words: []string{"dramatiq", "dramatiq"}},
	{words: []string{"laravel", "laravel-database-queues:", "laravel_database_queues:", "queues:"}},
	{words: []string{"limits", "LIMITER", "LIMITS:"}},
	{words: []string{"python-redis-lock", "lock-signal:", "lock:"}},
	{words: []string{"resque", "resque:"}},
	{words: []string{"rq", "rq:"}},
	{words: []string{"rsmq", "rsmq:"}, isID: isRSMQMessageID},
	{words: []string{"sidekiq", "queue:", "queues"}},
}

func isRSMQMessageID(word []byte) bool {
	const idBytes = 32
	return len(word) == idBytes && !slices.ContainsFunc(word, func(b byte) bool {
		return !isDigit(b) && (b < 'a' || b > 'z') && (b < 'A' || b > 'Z')
	})
}

func isDigit(b byte) bool { return '0' <= b && b <= '9' }

// Presets yields the key groups for the default key names of libraries: the name, and then the prefixes. The caller must not modify them.
func Presets(yield func(words []string) bool) {
	for _, p := range presets {
		if !yield(p.words) {
			return
		}
	}
}

// IsValue reports whether a word that a script declares as a key is empty, a number, or an id of a preset's library. The ids count beside
// any group, because a library with another key prefix needs a group of its own.
func IsValue(word []byte) bool {
	return !slices.ContainsFunc(word, func(b byte) bool { return !isDigit(b) }) ||
		slices.ContainsFunc(presets, func(p preset) bool { return p.isID != nil && p.isID(word) })
}
