package txn

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyKeysThatALaterMemberRemovesFromAreGuarded(t *testing.T) {
	// Each word is a member, which adds to the keys before the slash and removes from those after it.
	for batch, want := range map[string]string{
		"q/ q/ q/":    "",
		"q/q":         "",
		"/q q/":       "",
		"q/ /r":       "",
		"q/ /q":       "q",
		"q/q q/q q/q": "q",
		"qr/ s/r /qs": "rqs",
	} {
		var members []Member[int]
		for word := range strings.FieldsSeq(batch) {
			added, removed, _ := strings.Cut(word, "/")
			m := Member[int]{Unit: &Unit{}}
			for _, key := range added {
				m.Added = append(m.Added, Guard{Key: string(key), Reply: string(key)})
			}
			for _, key := range removed {
				m.Removed = append(m.Removed, []byte{byte(key)})
			}
			members = append(members, m)
		}
		require.Equal(t, want, strings.Join(Merge(members).expected, ""), batch)
	}
}
