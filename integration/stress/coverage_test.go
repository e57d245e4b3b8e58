//go:build integration

package stress

import (
	_ "embed"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
)

func TestListsNameOnlyExistingCommands(t *testing.T) {
	lists := slices.Concat(slices.Collect(maps.Values(kindsByName)), slices.Collect(maps.Values(exclusions)),
		slices.Collect(maps.Keys(forms)), slices.Collect(maps.Keys(preludes)), slices.Collect(maps.Keys(usualErrors)))
	for name := range strings.FieldsSeq(strings.Join(lists, " ")) {
		assert.NotNil(t, table()[name], name)
	}
}

//go:embed operator_test.go
var operatorSource string

// No client draws these kinds from the catalog, so listing a command there does not cover it.
func TestOperatorNamesEachCommandOfItsTasks(t *testing.T) {
	source := strings.ReplaceAll(operatorSource, "|", " ")
	for _, cmd := range slices.Concat(catalog()[failovers], catalog()[moves]) {
		assert.True(t, strings.Contains(source, strings.ReplaceAll(cmd.FullName(), "|", " ")), cmd.FullName())
	}
}

var addressArgument = regexp.MustCompile(`(?i)\b(host|hostname|ip|port|addr|address|url)\b`)

// The grammar alone could yield an address that does not belong to the test.
func TestCommandsWithAnAddressHaveAForm(t *testing.T) {
	for _, k := range allKinds().without(failovers, moves) {
		for _, cmd := range catalog()[k] {
			if _, ok := forms[cmd.FullName()]; !ok {
				assert.NotRegexp(t, addressArgument, cmd.Args, "%s needs an entry in forms", cmd.FullName())
			}
		}
	}
}

// usualErrors has the replies to valid calls that succeed only in a state that is rare in this test.
var usualErrors = map[string]string{
	"CLUSTER|CANCELSLOTMIGRATIONS": "No migrations", "FT.CREATE": "already exists", "TRIMSLOTS": "served by this node",
	"FUNCTION|KILL": "NOTBUSY", "SCRIPT|KILL": "NOTBUSY", "LATENCY|GRAPH": "No samples",
}

// A command is not covered if all its calls end at a syntax error.
func TestEveryCommandGetsAValidCall(t *testing.T) {
	var pending []*command.Command
	for _, k := range allKinds().without(listening, failovers, moves) {
		pending = append(pending, catalog()[k]...)
	}
	refusals := map[string]string{}
	var sessions []*session
	for _, shape := range []setup{{sentinel: true}, {shards: 1, endpoint: true, policy: "allkeys-lfu"}} {
		r := newRun(t, shape, rand.New(rand.NewPCG(1, 0)))
		for _, n := range slices.Concat(r.nodes[:1], r.sentinels) {
			sessions = append(sessions, r.newSession(n.Addr()))
		}
	}
	for try := 0; try < 5000 && len(pending) > 0; try++ {
		s := sessions[try%len(sessions)]
		s.do("FUNCTION LOAD <function-code>; FT._CREATEIFNX " + indexDefinition + "; FT._DUMP; FUNCTION DUMP; SCRIPT LOAD return")
		pending = slices.DeleteFunc(pending, func(cmd *command.Command) bool {
			s.nextRequest()
			calls := slices.Concat(s.pipeline("RESET; SET a 1; DUMP a"), s.calls(cmd))
			reply, usual := s.last(calls), usualErrors[cmd.FullName()]
			if text := proc.Text(reply); try < 3*len(sessions) {
				refusals[cmd.FullName()] += "\n" + text
			}
			return reply.Err() == nil || usual != "" && strings.Contains(reply.Text(), usual)
		})
		require.False(t, s.run.failed())
	}
	for _, cmd := range pending {
		t.Errorf("no call of %s succeeded; extend the vocabulary, or exclude it with a reason:%s", cmd.FullName(), refusals[cmd.FullName()])
	}
}
