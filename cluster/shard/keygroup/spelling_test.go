package keygroup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestAMisspelledGroupIsRefusedUnlessItIsStored(t *testing.T) {
	for line, advice := range map[string]string{
		"mail inbox:,outbox:": `write "inbox: outbox:"`, "mail inbox:,": `write "inbox:"`, "arq arq:*": `write "arq:"`, "bull rq": "write its prefixes, rq:",
	} {
		_, err := AddTyped(nil, strings.Fields(line))
		require.ErrorContains(t, err, advice)
		restored, err := AddTyped(nil, AddArguments(line))
		require.NoError(t, err)
		require.Equal(t, []string{line}, restored.Lines())
	}
	for preset := range slot.Presets {
		require.NoError(t, CheckSpelling(preset))
	}
	_, err := AddTyped(nil, []string{" "})
	require.Error(t, err, "the tools test their permission with it")
}

func TestNoProposalIsMisspelled(t *testing.T) {
	line := new(Usage).With(nil, [][]byte{[]byte("geo:east,west:1"), []byte("geo:east,west:2")}).Proposal(nil, nil)
	require.Equal(t, "geo geo:", line)
}
