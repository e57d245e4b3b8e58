package main

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestAPipeCanAnswerThePrompt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for input, accepted := range map[string]bool{"yes\n": true, "y\ny\n": true, "no\n": false, "": false} {
			err := confirm(&terminal{in: strings.NewReader(input), err: io.Discard}, "Delete 1 key?")
			require.Equal(t, accepted, err == nil, "%q", input)
		}
		silent, writer := io.Pipe()
		require.ErrorContains(t, confirm(&terminal{in: silent, err: io.Discard}, "Delete 1 key?"), "no terminal")
		require.NoError(t, writer.Close())
	})
}
