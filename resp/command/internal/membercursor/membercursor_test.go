package membercursor

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCursors(t *testing.T) {
	const own, other = marks - 1, 1
	assert.Zero(t, encode(0, own))
	for _, position := range []uint64{1, positions - 1} {
		cursor := encode(position, own)
		assert.Less(t, cursor, uint64(1e14))
		assert.Equal(t, position, decode(cursor, own, true))
		assert.Equal(t, position, decode(cursor, own, false))
		assert.Equal(t, position, decode(position, own, true), "an unmarked cursor continues")
		assert.Zero(t, decode(cursor, other, true))
		assert.Equal(t, cursor, decode(cursor, other, false))
	}
	assert.Equal(t, uint64(positions), decode(encode(positions, own), own, true))
}
