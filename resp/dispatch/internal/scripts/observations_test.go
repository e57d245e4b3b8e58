package scripts

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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
