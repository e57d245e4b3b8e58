package value

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// A hash stays compressed while it gains and loses times, so its copy must compress in each of those states.
func TestFieldTimesDoNotDecideWhetherAHashFlattens(t *testing.T) {
	const fields, firstTime = 40, 1_800_000_000_000
	results := map[bool]bool{}
	for padding := range 600 {
		e := NewHash(nil, UsualLimits())
		e.Set([]byte("padding"), bytes.Repeat([]byte("x"), padding))
		for i := range fields {
			e.Set(fmt.Append(nil, "f", i), fmt.Appendf(nil, "%92d", i))
		}
		_, _, o := e.Result()
		_, _, flattens := Flatten(nil, o)
		results[flattens] = true
		for i := range fields {
			e.SetExpiry(fmt.Append(nil, "f", i), firstTime+int64(i*7%fields))
			enc, timed, ok := Flatten(nil, o)
			require.Equal(t, flattens, ok, "%d bytes of padding and %d times", padding, i+1)
			require.True(t, CheckListpackEx(Hash, timed))
			require.EqualValues(t, firstTime, NextFieldExpiry(Hash, enc, timed, nil))
		}
	}
	require.Len(t, results, 2, "the sizes cross the limit")
}
