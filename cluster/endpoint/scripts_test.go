package endpoint

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/forwarding"
)

func TestRequestOmitsOnlyScriptsWhoseAbsenceIsHarmless(t *testing.T) {
	for name, tc := range map[string]struct {
		r      request
		pinned bool
		omits  bool
	}{
		"a transaction, which the owner declines": {request{flags: forwarding.LinkMulti}, false, true},
		"a single call":                          {request{}, false, true},
		"a handler's request":                    {request{call: new(callState)}, false, false},
		"a handler's request with a pinned one":  {request{call: new(callState)}, true, true},
		"the retry after the owner has declined": {request{carriesScripts: true}, true, false},
	} {
		s := &script{pinned: tc.pinned}
		tc.r.scripts = []*script{s}
		assert.Equal(t, tc.omits, tc.r.mayOmit(s), name)
	}
}

func TestLinkDoesNotCarryAScriptThatAnotherEntryNodeHasLoaded(t *testing.T) {
	cache := scriptCache{local: func([]byte) (string, bool) { return "return 1", true }}
	found := cache.find([]byte(strings.Repeat("a", 40)))
	require.NotNil(t, found)
	k := link{peer: &peer{node: &topology.Node{}}}
	k.load(&request{scripts: []*script{found}})
	assert.Empty(t, k.scripts)
}
