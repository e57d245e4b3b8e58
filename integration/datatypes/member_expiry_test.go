//go:build integration

package datatypes

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

var memberCalls = flag.Int("members.calls", 1500, "the number of random commands of TestExpiringMembersAgreeWithAReference")

// memberCommands has patterns: K is a key, M a member, L a list of members with its count, T a time in milliseconds, and a|b a choice.
// Relative times are 0 or invalid, because the clocks of two servers differ.
var memberCommands = []string{
	"SADDEX K |MNX|MXX PXAT T L", "SADDEX K PXAT T L", "SADDEX K L EXAT 4102444800|1", "SADDEX K |KEEPTTL |MNX|MXX L", "SADDEX K EX|PX 0|-1|x L",
	"SPEXPIREAT K T |NX|XX|GT|LT L", "SEXPIREAT K 4102444801|1 L |GT|LT", "SEXPIRE|SPEXPIRE K 0|-1|70368744177664 L", "SPERSIST K L",
	"SPEXPIRETIME|SEXPIRETIME K L", "SADD K M M M", "SADD K M", "SREM K M M", "SMOVE K K M", "SMOVE K K M", "SISMEMBER K M", "SMISMEMBER K M M", "SCARD K",
	"SMEMBERS K", "SINTER|SUNION|SDIFF K K", "SINTERCARD|SUNIONCARD|SDIFFCARD 2 K K", "SINTERSTORE|SUNIONSTORE|SDIFFSTORE K K K |K",
	"SORT K ALPHA LIMIT 1 5", "COPY K K REPLACE", "PEXPIREAT K 4102444800000", "PEXPIRETIME K",
	"SADDEX|SEXPIREAT|SPERSIST|SPEXPIRETIME K W W W W |W |W",
}

// strayWords make the parsers fail in every way.
const strayWords = "MEMBERS|MEMBERS|MEMBERS|1|1|2|0|x|NX|GT|MNX|MXX|KEEPTTL|PXAT|EXAT"

var memberKeys = []string{"a", "b", "c", "d", "ints", "text"}

func randomMemberCommand(rnd *rand.Rand) (argv []string) {
	choose := func(choices string) string {
		all := strings.Split(choices, "|")
		return all[rnd.IntN(len(all))]
	}
	member := func() string {
		n, kind := strconv.Itoa(rnd.IntN(1<<rnd.IntN(9))), rnd.IntN(400)
		switch {
		case argv[1] == "ints" || kind%2 == 0:
			return n
		case kind == 1:
			return longText
		}
		return "m" + n
	}
	for choices := range strings.FieldsSeq(memberCommands[rnd.IntN(len(memberCommands))]) {
		switch word := choose(choices); word {
		case "":
		case "K":
			argv = append(argv, memberKeys[rnd.IntN(len(memberKeys))])
		case "M":
			argv = append(argv, member())
		case "W":
			argv = append(argv, choose(strayWords))
		case "T":
			argv = append(argv, choose("0|1|4102444800000|4102444800001|4102444800999|4102444801000|4200000000000|70368744177663"))
		case "L":
			n := 1 + rnd.IntN(1<<rnd.IntN(8))
			argv = append(argv, "MEMBERS", strconv.Itoa(n))
			for range n {
				argv = append(argv, member())
			}
		default:
			argv = append(argv, word)
		}
	}
	return argv
}

// observedServer is a server with a connection for commands and one for keyspace events.
type observedServer struct {
	*proc.Node
	calls, events *client.Client
}

func startSetServer(t *testing.T, program string, directives ...string) *proc.Node {
	return proc.NewNodeOf(t, program, append([]string{"--save", "", "--repl-diskless-sync-delay", "0", "--enable-debug-command", "yes"}, directives...)...).Start()
}

func observe(t *testing.T, n *proc.Node) *observedServer {
	s := &observedServer{n, n.Dial(), n.Dial()}
	s.Must("SET", "text", "no set")
	s.Must("CONFIG", "SET", "notify-keyspace-events", "KSAn")
	_, err := s.events.Do("PSUBSCRIBE", "*")
	require.NoError(t, err)
	return s
}

// run returns the reply to a command, and the events since the previous one.
func (s *observedServer) run(argv ...string) (lines []string) {
	replies, err := s.calls.Pipeline([][]string{argv, {"PUBLISH", "end", ""}})
	require.NoError(s.T, err)
	if slices.Contains([]string{"SMEMBERS", "SINTER", "SUNION", "SDIFF"}, argv[0]) {
		slices.SortFunc(replies[0].Elems, func(a, b resp.Value) int { return strings.Compare(a.Text(), b.Text()) })
	}
	lines = []string{proc.Text(replies[0])}
	for {
		event, err := s.events.Receive()
		require.NoError(s.T, err)
		if event.Elems[2].Text() == "end" {
			return lines
		}
		lines = append(lines, proc.Text(event))
	}
}

// memberTimes lists the members of a set with their times.
func memberTimes(n *proc.Node, key string) string {
	members := slices.Sorted(slices.Values(n.Reply("SMEMBERS", key).Texts()))
	return fmt.Sprint(members, n.Do("SPEXPIRETIME", key, "MEMBERS", len(members), members), n.Do("PEXPIRETIME", key))
}

func requireSameSets(t *testing.T, want *proc.Node, others ...*proc.Node) {
	t.Helper()
	for i, n := range others {
		for _, key := range memberKeys {
			require.Equal(t, memberTimes(want, key), memberTimes(n, key), "key %s of server %d", key, i)
		}
		require.Equal(t, want.Must("DEBUG", "DIGEST"), n.Must("DEBUG", "DIGEST"), "server %d", i)
	}
}

// The reference is Sextant without compact encodings, and each Redis 8.12 in SEXTANT_PEERS.
func TestExpiringMembersAgreeWithAReference(t *testing.T) {
	t.Parallel()
	t.Run("tables", func(t *testing.T) {
		compareExpiringMembers(t, proc.Binary(), "--set-max-listpack-entries", "0", "--set-max-intset-entries", "0")
	})
	peers, _ := filepath.Glob(filepath.Join(os.Getenv("SEXTANT_PEERS"), "redis-server=8.12*", "bin", "redis-server"))
	for _, program := range peers {
		t.Run(proc.PeerOf(program), func(t *testing.T) { compareExpiringMembers(t, program) })
	}
}

func compareExpiringMembers(t *testing.T, program string, directives ...string) {
	ours, theirs := observe(t, startSetServer(t, proc.Binary())), observe(t, startSetServer(t, program, directives...))
	ourReplica, theirReplica := startSetServer(t, proc.Binary()), startSetServer(t, program, directives...)
	rnd := rand.New(rand.NewPCG(uint64(*memberCalls), 1))
	agree := func(argv ...string) {
		require.Equal(t, theirs.run(argv...), ours.run(argv...), "%.300s", strings.Join(argv, " "))
	}
	for i := range *memberCalls {
		agree(randomMemberCommand(rnd)...)
		switch key := memberKeys[rnd.IntN(len(memberKeys)-1)]; {
		case i == *memberCalls/3: // each loads the other's file, and then its stream
			ourReplica.Must("REPLICAOF", theirs.Host, theirs.Port)
			theirReplica.Must("REPLICAOF", ours.Host, ours.Port)
			ourReplica.AwaitCaughtUp(theirs.Node)
			theirReplica.AwaitCaughtUp(ours.Node)
		case i%100 == 0:
			for _, s := range []*observedServer{ours, theirs} {
				s.Must("SADDEX", key, "PX", 20, "MEMBERS", 1, "m0")
			}
			time.Sleep(22 * time.Millisecond) // waits for the time itself, so that a command or the server may notice it first
			for _, s := range []*observedServer{ours, theirs} {
				s.Must("SRANDMEMBER", key)
			}
			agree("SCARD", key)
		case i%50 == 0:
			a, b := ours.Reply("DUMP", key), theirs.Reply("DUMP", key)
			if !a.IsNull() {
				require.Equal(t, theirs.run("RESTORE", key, "0", a.Text(), "REPLACE"), ours.run("RESTORE", key, "0", b.Text(), "REPLACE"))
			}
			requireSameSets(t, theirs.Node, ours.Node)
		}
	}
	ourReplica.AwaitCaughtUp(theirs.Node)
	theirReplica.AwaitCaughtUp(ours.Node)
	requireSameSets(t, theirs.Node, ours.Node, ourReplica, theirReplica)
	ours.Must("SAVE")
	ours.Restart()
	requireSameSets(t, theirs.Node, ours.Node)
}

func TestMembersExpireUnreadAndInvalidateCaches(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t).Start()
	version := func() string {
		n.Must("SAVE")
		return n.ReadFile("dump.rdb")[:9]
	}
	n.Must("EVAL", "for i = 1, 3000 do redis.call('SADD', 'large', i) end", 0)
	n.Must("SADD", "small", 1, 2)
	require.Equal(t, "REDIS0010", version())
	for _, key := range []string{"small", "large"} {
		cache := n.Dial()
		cache.SetIOTimeout(proc.Patience)
		_, err := cache.Pipeline([][]string{
			{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}, {"SEXPIRE", key, "9999", "MEMBERS", "1", "2"},
			{"MULTI"}, {"SPEXPIRE", key, "300", "MEMBERS", "1", "1"}, {"SCARD", key}, {"EXEC"},
		})
		require.NoError(t, err)
		push, err := cache.Receive()
		require.NoError(t, err)
		require.Equal(t, "[invalidate ["+key+"]]", proc.Text(push))
	}
	n.AwaitInfo("expired_subkeys", "2")
	require.Equal(t, "REDIS0017", version())
	n.Must("FLUSHALL")
	require.Equal(t, "REDIS0010", version())
}
