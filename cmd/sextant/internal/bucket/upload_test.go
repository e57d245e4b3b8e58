package bucket

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartSizes(t *testing.T) {
	var total int64
	for number := 1; number <= 10000; number++ {
		if total < 64<<30 {
			require.Equal(t, partSize(1), partSize(number))
		}
		total += int64(partSize(number))
	}
	require.Greater(t, total, int64(500<<30))
}
