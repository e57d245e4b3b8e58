package secrets

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/resp/acl"
)

func TestOnlyStableContentsAreApplied(t *testing.T) {
	var contents string
	var applied []string
	f := File{Read: func() (string, error) { return contents, nil }, Apply: func(s string) error {
		if s == "bad" {
			return errors.New("invalid")
		}
		applied = append(applied, s)
		return nil
	}}
	f.Loaded("old")
	for _, contents = range []string{"old", "ne", "new", "new", "new", "bad", "bad"} {
		f.Poll()
	}
	assert.Equal(t, []string{"new"}, applied)
	assert.Equal(t, "invalid", f.Problem())
	for _, contents = range []string{"new", "new"} {
		f.Poll()
	}
	assert.Empty(t, f.Problem())
}

func TestOverlap(t *testing.T) {
	var h History
	now, users := time.Now(), acl.NewList()
	users.Aliases = func(given []byte) [][]byte { return h.Aliases(given, now, time.Hour) }
	accepted := func() (passwords []string) {
		for _, p := range []string{"", "a", "b", "c", "c\n"} {
			if _, ok := users.Authenticate([]byte("default"), []byte(p)); ok {
				passwords = append(passwords, p)
			}
		}
		return passwords
	}
	for _, p := range []string{"a", "b", "c\n"} {
		h.Add(p, now)
		users.RequirePass(p)
		now = now.Add(40 * time.Minute)
	}
	assert.Equal(t, []string{"b", "c", "c\n"}, accepted())
	users.RequirePass("set by an operator")
	assert.Empty(t, accepted())
}

func FuzzWithPassword(f *testing.F) {
	for _, text := range []string{"", "user app on >x", "user default", " user default on nopass \r\n", "# user default on"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		users := acl.NewList()
		if _, err := users.Load("users.acl", text); err != nil {
			return
		}
		_, err := users.Load("users.acl", WithPassword(text, "secret"))
		assert.NoError(t, err)
		assert.True(t, users.Default().User().Accepts([]byte("secret")))
		assert.False(t, users.Default().User().Accepts([]byte("x")))
	})
}
