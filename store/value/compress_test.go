package value

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAHashAtTheLimitStillFlattensWithFieldTimes(t *testing.T) {
	const fields, firstTime = 40, 1_800_000_000_000
	e := NewHash(nil, UsualLimits())
	for i := range fields {
		e.Set(fmt.Append(nil, "f", i), fmt.Appendf(nil, "%92d", i))
	}
	_, _, o := e.Result()
	_, plain, ok := Flatten(nil, o)
	require.True(t, ok)
	require.Greater(t, len(plain), packedTableBytes-100)

	for i := range fields {
		e.SetExpiry(fmt.Append(nil, "f", i), firstTime+int64(i*7%fields))
	}
	enc, timed, ok := Flatten(nil, o)
	require.True(t, ok && CheckListpackEx(timed))
	require.EqualValues(t, firstTime, NextFieldExpiry(Hash, enc, timed, nil))
}
