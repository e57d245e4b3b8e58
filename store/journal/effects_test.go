package journal

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestBorrowedCommandsReadLikeCopiesAndStayIntact(t *testing.T) {
	large := resp.AppendCommandStrings(nil, "SET", "k", strings.Repeat("v", BorrowFrom))
	small := resp.AppendCommandStrings(nil, "DEL", "k")
	input := slices.Concat(large, small, large) // a client's pipeline
	original := slices.Clone(input)
	first, second, third := input[:len(large)], input[len(large):][:len(small)], input[len(large)+len(small):]

	var borrowing Effects
	for i, unit := range [][][]byte{{first}, {second}, {first, third}, {second, third}, {third}, {first, first, second}} {
		var copying Effects
		borrowing.Clear()
		for _, command := range unit {
			borrowing.AppendBorrowed(i, command)
			copying.AppendEncoded(i, command)
		}
		require.Equal(t, copying.Buf, borrowing.Buf, "unit %d", i)
		require.Equal(t, copying.Marks, borrowing.Marks, "unit %d", i)
		require.Equal(t, original, input, "unit %d", i)
	}

	borrowing.Clear()
	borrowing.AppendBorrowed(0, first)
	require.Same(t, &first[0], &borrowing.Buf[0])
	borrowing.Shrink()
	require.True(t, borrowing.Empty())
	borrowing.AppendEncoded(0, second)
	require.Equal(t, original, input)
}
