package audit

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/resp/acl"
)

func TestMisplacedPasswordsAreHidden(t *testing.T) {
	rule := func(r *record, word []byte) { addRule(r, acl.NewList(), word) }
	for _, c := range []struct {
		add         func(*record, []byte)
		words, want string
	}{
		{addHost, "db-1.example 10.0.0.1 fd00::1 NO", "db-1.example 10.0.0.1 fd00::1 NO"},
		{addHost, "redis://:secret@db :secret@db user:secret@db:6379", "(hidden) (hidden) (hidden)"},
		{addName, "orders idx:a@b rediss://user:secret@db", "orders idx:a@b (hidden)"},
		{addUser, "r&d &gt;secret redis://user:secret@db", "r&d (hidden) (hidden)"},
		{rule, "&gtfs:* &ltv:*", "&gtfs:* &ltv:*"},
		{rule, "&news.* &* &gt;secret &lt;secret &#62;secret &#x3E;secret &amp;gt;secret", "&news.* &* >(hidden) <(hidden) >(hidden) >(hidden) >(hidden)"},
	} {
		var r record
		for word := range strings.FieldsSeq(c.words) {
			c.add(&r, []byte(word))
		}
		assert.Equal(t, c.want, strings.Join(r.Objects, " "))
	}
}
