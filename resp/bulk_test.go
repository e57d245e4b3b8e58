package resp

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBulkOfEveryShortLengthAndCapacity(t *testing.T) {
	text := make([]byte, 120)
	for i := range text {
		text[i] = byte(i + 1)
	}
	for n := range text {
		want := fmt.Sprintf("x$%d\r\n%s\r\n", n, text[:n])
		for room := range shortBulkRoom + 2 {
			require.Equal(t, want, string(appendBulk(append(make([]byte, 0, 1+room), 'x'), text[:n])))
			w := Writer{buf: append(make([]byte, 0, 1+room), 'x')}
			w.Bulk(text[:n])
			require.Equal(t, want, string(w.Bytes()))
		}
	}
}
