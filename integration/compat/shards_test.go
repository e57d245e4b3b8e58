//go:build integration

package compat

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// TestEveryCommandThroughThreeShards plays the same calls to an endpoint and to a standalone server. Each command needs a call that
// succeeds on both or is refused as its entry says. If it takes several keys, they must span shards in that call.
func TestEveryCommandThroughThreeShards(t *testing.T) {
	tab, err := table()
	require.NoError(t, err)
	for _, proto := range []int{resp.RESP2, resp.RESP3} {
		t.Run("RESP"+strconv.Itoa(proto), func(t *testing.T) {
			t.Parallel()
			s := newShardComparison(t, proto)
			s.play("testdata/schemas/shards.txt")
			s.play("testdata/schemas/alone.txt")
			for _, cmd := range tab.All() {
				if cmd.Run == nil || cmd.Flags&command.OnlySentinel != 0 {
					continue
				}
				if refusal := refusals[cmd.Dist.Place]; refusal != "" {
					call := strings.Split(cmd.FullName(), "|")
					for !cmd.ArityOK(len(call)) {
						call = append(call, "0")
					}
					assert.Contains(t, string(s.send(s.endpoint, scriptLine{}, call)), refusal, cmd.FullName())
				} else {
					assert.True(t, s.covered[cmd], "%s has no sample in alone.txt, or none across shards in shards.txt", cmd.FullName())
				}
			}
		})
	}
}

var refusals = map[dist.Place]string{
	dist.NodePort: "concerns one node", dist.ClusterPort: string(resp.ErrClusterDisabled), dist.OnlyShard: "covers all shards",
}

// varies matches the calls whose replies depend on chance, time or the node that answers. Only their form is checked.
var varies = regexp.MustCompile(`^(` + strings.Join([]string{
	`RANDOMKEY|[SZV]RANDMEMBER|HRANDFIELD|ACL GENPASS|LOLWUT|SCAN|VLINKS|VINFO`,                      // chance and hash seeds
	`TIME|LASTSAVE|[HS]?P?TTL|OBJECT IDLETIME|XINFO CONSUMERS|XINFO .* FULL|XPENDING .* \+|ACL LOG$`, // clocks
	`FT\.HYBRID`, // its execution time; integration/search compares the rest
	`HELLO|INFO|ROLE|CLIENT (ID|INFO|LIST)|CONFIG GET \*|BGREWRITEAOF|MEMORY (STATS|DOCTOR|MALLOC-STATS)`,
	`(SLOW|COMMAND)LOG (GET|LEN)|LATENCY|SHAREDSTATE (DUMP|LIST|LOAD|RELEASE)|KEYGROUP (ADD|DEL|LIST)|FT\.(INFO|_STATUS)`,
}, "|") + `)( |$)`)

type shardComparison struct {
	t               *testing.T
	endpoint, alone *schemaScript
	cluster         *proc.Cluster
	entry, single   *proc.Node // the ordinary port of the entry node, and the standalone server
	covered         map[*command.Command]bool
}

func newShardComparison(t *testing.T, proto int) *shardComparison {
	start := func(n *proc.Node) *proc.Node {
		n.WriteFile("users.acl", "")
		n.WriteFile("redis.conf", "save ''\nenable-debug-command yes\naclfile "+n.Path("users.acl")+"\n")
		n.Args = []string{"server", n.Path("redis.conf")}
		return n.Start()
	}
	c, port := proc.NewCluster(t, "--cluster-databases", "16"), proc.FreePort(t)
	start(c.NewNode())
	start(c.NewNode())
	s := &shardComparison{
		t: t, cluster: c, covered: map[*command.Command]bool{},
		entry: start(c.NewNode("--cluster-endpoint-port", strconv.Itoa(port))), single: start(proc.NewNode(t)),
	}
	c.Create(0)
	c.AwaitReady()
	clustertest.AwaitSettled(c)
	script := func(name string, n *proc.Node) *schemaScript {
		return &schemaScript{t: t, proto: proto, nodes: map[string]*side{"": &named(name, n).side}, clients: map[string]*client{}}
	}
	s.endpoint, s.alone = script("endpoint", proc.NewNodeAt(t, port)), script("standalone", s.single)
	return s
}

func (s *shardComparison) placeholder(word string) string {
	switch word {
	case "{host}":
		return s.single.Host
	case "{port}":
		return strconv.Itoa(s.single.Port)
	case "{dumped}":
		return s.single.MustReply("DUMP", "plain").Text()
	case "{dump}":
		return s.single.MustReply("FUNCTION", "DUMP").Text()
	}
	return word
}

func (s *shardComparison) play(file string) {
	text, err := os.ReadFile(file)
	require.NoError(s.t, err)
	for text := range strings.SplitSeq(string(text), "\n") {
		if text == "" || text[0] == '#' {
			continue
		}
		// The lines about a replica of the standalone server have no counterpart.
		if line := parseScriptLine(s.t, text); !strings.HasPrefix(line.who, "target:") && !strings.HasPrefix(text, "INFO replication =>") {
			s.compare(line)
		}
	}
}

func (s *shardComparison) compare(line scriptLine) {
	var call []string
	for _, word := range line.argv {
		call = append(call, s.placeholder(string(word)))
	}
	t, cmd, text := s.t, entryOf(call), strings.Join(call, " ")
	if cmd.Dist.Place == dist.OnlyShard { // later calls report the effects
		s.entry.Do(call)
		s.single.Do(call)
	}
	if refusals[cmd.Dist.Place] != "" {
		return
	}
	owners, spans := s.ownersOf(cmd, line.argv)
	got := s.send(s.endpoint, line, call)
	switch {
	case spans && cmd.Dist.Split == dist.Refuse:
		s.covered[cmd] = true
		assert.Contains(t, string(got), "-CROSSSLOT", text)
		return
	case strings.Contains(text, " GET x_*"): // a pattern of SORT that reaches other slots
		assert.Contains(t, string(got), "denied in Cluster mode", text)
		return
	}
	want := s.send(s.alone, line, call)
	switch {
	case line.unread:
		return
	case varies.MatchString(text), line.until != "":
		assert.True(t, fits(t, call, got, s.alone.proto), "%s: %q", text, got)
	case slices.Contains(cmd.Tips, "nondeterministic_output_order"), cmd.Dist.Merge == dist.Union:
		assert.Equal(t, sorted(want), sorted(got), text)
	default:
		assert.Equal(t, string(want), string(got), text)
	}
	assert.Equal(t, line.fails, got[0] == '-', "%s: %.200q", text, got)
	for key, owner := range owners {
		assert.Equal(t, s.single.Must("DEBUG", "DIGEST-VALUE", key), owner.Must("DEBUG", "DIGEST-VALUE", key), "%s after %s", key, text)
	}
	if (!line.fails || onlyErrors[cmd.FullName()] != "") && !queued(got) && (spans || cmd.Dist.Split == 0) {
		s.covered[cmd] = true
	}
}

// ownersOf returns the owners of the keys of a command that takes several, and whether they differ.
func (s *shardComparison) ownersOf(cmd *command.Command, argv [][]byte) (owners map[string]*proc.Node, spans bool) {
	if cmd.Dist.Split == 0 {
		return nil, false
	}
	owners = map[string]*proc.Node{}
	refs, _ := cmd.KeysOf(argv, nil, false)
	for _, ref := range refs {
		key := string(argv[ref.Index])
		i := slices.IndexFunc(s.cluster.Nodes, func(n *proc.Node) bool { return n.Reply("EXISTS", key).Err() == nil })
		require.GreaterOrEqual(s.t, i, 0, "no node serves %s", key)
		owners[key] = s.cluster.Nodes[i]
		spans = spans || owners[key] != owners[string(argv[refs[0].Index])]
	}
	return owners, spans
}

// send repeats a call while a killed script is still running, or until its reply matches line.until.
func (s *shardComparison) send(to *schemaScript, line scriptLine, call []string) (reply []byte) {
	c := to.client(line.who)
	if line.unread {
		_, err := c.Write(resp.AppendCommandStrings(nil, call...))
		require.NoError(s.t, err)
		return nil
	}
	matched := proc.Poll(proc.Patience, func() bool {
		reply = c.do(s.t, [][]string{call})[0]
		return !bytes.HasPrefix(reply, []byte("-BUSY ")) && regexp.MustCompile(line.until).Match(reply)
	})
	require.True(s.t, matched, "%q still answers %q", call, reply)
	return reply
}
