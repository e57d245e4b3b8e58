package scripts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/resp/command"
)

func TestRunReportsEachKindOfKeyOnce(t *testing.T) {
	var o observations
	reported := func(keys string, declared bool) (news []string) {
		for key := range strings.FieldsSeq(keys) {
			if o.add([]byte(key), declared) {
				news = append(news, key)
			}
		}
		return news
	}
	assert.Equal(t, []string{"a:1"}, reported("a:1 b:2", true))
	assert.Equal(t, []string{"job:1", "lock:1", "7:total"}, reported("job:1 job:2 lock:1 job:3:logs 7:total 8:total", false))
	assert.Len(t, reported("a b c d e f g h i j", false), maxStems-3)
}

func TestKeysUsedInOrderAreNotSorted(t *testing.T) {
	var s Runner
	for i, key := range strings.Fields("h g f e d c b a") {
		s.scriptArgv = append(s.scriptArgv, []byte(key))
		s.declared = append(s.declared, command.KeyRef{Index: i})
	}
	for _, key := range strings.Fields("g g f d c b a g f g a b") {
		assert.True(t, s.declares([]byte(key)))
	}
	assert.Nil(t, s.declaredKeys)
	assert.True(t, s.declares([]byte("e")))
	assert.False(t, s.declares([]byte("z")))
}
