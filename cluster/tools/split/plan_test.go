package split_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

func TestMain(m *testing.M) { proc.Main(m) }

func serverTable(t *testing.T) split.Table {
	return split.NewTable(proc.NewCluster(t).StartNodes(1)[0].MustReply("COMMAND"))
}

// A standby that an earlier release has left within a command resumes by the number of these steps.
func TestStepsOfACommand(t *testing.T) {
	table := serverTable(t)
	for line, want := range map[string]split.Plan{
		"DEL a b":                {Steps: steps("UNLINK a", "UNLINK b")},
		"MSETNX a 1 b 2":         {Steps: steps("SET a 1", "SET b 2")},
		"RESTORE-ASKING a 0 v":   {Steps: steps("RESTORE a 0 v")},
		"XGROUP CREATE a g 0":    {Steps: []split.Step{{Key: "a", Argv: strings.Fields("XGROUP CREATE a g 0")}}},
		"RPOPLPUSH a a":          {Steps: steps("LMOVE a a RIGHT LEFT")},
		"JSON.MSET a $ 1 b $ 2":  {Kind: split.SetPaths, Steps: steps("JSON.MSET a $ 1", "JSON.MSET b $ 2")},
		"SMOVE a b m":            {Kind: split.MoveMember, From: "a", To: "b", Steps: steps("SADD b m", "SREM a m")},
		"RENAMENX a b":           {Kind: split.MoveKey, From: "a", To: "b", Steps: steps("UNLINK a")},
		"LMOVE a b left right":   {Kind: split.MoveElement, From: "a", To: "b", Steps: steps("LPOP a"), Peek: []string{"LINDEX", "a", "0"}, Push: "RPUSH"},
		"SUNIONSTORE a b":        {Kind: split.Compute},
		"XGROUP CREATE":          {Kind: split.Compute},
		"UNKNOWN-TO-THE-TABLE a": {Kind: split.Compute},
	} {
		require.Equal(t, want, table.Plan(strings.Fields(line)), line)
	}
	for name, want := range map[string]int{"SET": 1, "BITOP": 2, "XGROUP": 2, "ZMPOP": 2, "XREADGROUP": 0, "PFCOUNT": 1} {
		require.Equal(t, want, table.FirstKey([]byte(name)), name)
	}
}

func steps(lines ...string) (steps []split.Step) {
	for _, line := range lines {
		steps = append(steps, split.Step{Key: strings.Fields(line)[1], Argv: strings.Fields(line)})
	}
	return steps
}

func TestEveryWriteHasAPlan(t *testing.T) {
	table := serverTable(t)
	commands, err := node.DocTable()
	require.NoError(t, err)
	kinds := map[dist.Split]split.Kind{
		0: split.ByKey, dist.SumByKey: split.ByKey, dist.SetByKey: split.ByKey, dist.SetIfAbsent: split.ByKey, dist.SetPaths: split.SetPaths,
		dist.MoveMember: split.MoveMember, dist.MoveElement: split.MoveElement, dist.ConcatByItem: split.ByKey,
	}
	for _, c := range commands.All() {
		if c.Flags&command.Write == 0 || !c.HasKeys() {
			continue
		}
		argv := strings.Split(strings.ToUpper(c.FullName()), "|")
		for len(argv) < max(c.Arity, -c.Arity) {
			argv = append(argv, fmt.Sprint(len(argv)))
		}
		kind := table.Plan(argv).Kind
		switch c.Dist.Split {
		case dist.PopFirst, dist.MoveElements, dist.MoveScored, dist.MoveScoredMembers, dist.SetWithOptions, dist.ReadGroup, dist.Refuse: // journaled as other commands
		case dist.Copy:
			written, words := 0, make([][]byte, len(argv))
			for i, word := range argv {
				words[i] = []byte(word)
			}
			refs, _ := c.KeysOf(words, nil, false)
			for _, ref := range refs {
				if ref.Access&(command.Insert|command.Update|command.Delete) != 0 {
					written++
				}
			}
			oneSlot := c.Group == command.TimeSeries // the keys of a compaction rule
			require.True(t, kind == split.MoveKey || kind == split.Compute && (written <= 1 || oneSlot), "%s writes %d keys", c.FullName(), written)
		default:
			want, known := kinds[c.Dist.Split]
			require.True(t, known, c.FullName())
			if c.Flags&command.Blocking == 0 || want == split.ByKey { // a blocking move is journaled in its other form
				require.Equal(t, want, kind, c.FullName())
			}
		}
	}
}
