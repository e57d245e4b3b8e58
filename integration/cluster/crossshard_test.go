//go:build integration

package cluster

import (
	"crypto/sha1" //nolint:gosec // EVALSHA names scripts by SHA-1
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// The keys b, c and a are on the first, second and third of three shards, and f shares the first.

// shards is a cluster of three primaries whose first node has an endpoint.
type shards struct {
	*grid
	endpoint string
}

func newShards(t *testing.T, directives ...string) *shards {
	g, port := newGrid(t, 0, directives...), strconv.Itoa(proc.FreePort(t))
	entry := g.NewNode("--cluster-endpoint-port", port).Start()
	g.StartNodes(2)
	g.formOurs(0)
	return &shards{g, net.JoinHostPort(entry.Host, port)}
}

// dialogue is one connection.
type dialogue struct {
	t testing.TB
	*client.Client
}

func dialogueWith(t testing.TB, addr string) dialogue {
	c, err := client.Dial(t.Context(), addr, client.Options{Timeout: proc.Patience, IOTimeout: proc.Patience})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return dialogue{t, c}
}

// send sends a command without waiting for its reply.
func (s dialogue) send(command string) {
	require.NoError(s.t, s.Send(strings.Fields(command)...))
	require.NoError(s.t, s.Flush())
}

func (s dialogue) value() resp.Value {
	v, err := s.Receive()
	require.NoError(s.t, err)
	return v
}

// do runs commands that are separated by semicolons, and returns the last reply.
func (s dialogue) do(commands string) (reply string) {
	for command := range strings.SplitSeq(commands, ";") {
		s.send(command)
		reply = proc.Text(s.value())
	}
	return reply
}

const appendScript = "return(redis.pcall('APPEND',KEYS[1],ARGV[1]))"

func digest(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) } //nolint:gosec // the name of a script

// randomCommand returns a command on random keys, some of which have the wrong type.
func randomCommand(r *rand.Rand) string {
	templates := []string{
		"SET K V", "SET K V PXAT 99999999999999", "RPUSH K V V", "SADD K V V", "ZADD K N V N V", "PFADD K V", "DEL K", "DEL K K", "UNLINK K K K",
		"XADD K N-N f V", "XGROUP CREATE K g 0 MKSTREAM", "HSET K V V", "GEOADD K N N V",
		"MGET K K K", "MSET K V K V", "MSET K V K", "MSETNX K V K V", "MSETNX K V K", "EXISTS K K K", "TOUCH K K",
		"MSETEX 2 K V K V PXAT 88888888888888", "MSETEX 2 K V K V NX", "MSETEX 2 K V K V XX KEEPTTL", "MSETEX 2 K V K V NX XX", "MSETEX 2 K V K V EX 0",
		"RENAME K K", "RENAMENX K K", "COPY K K", "COPY K K REPLACE", "COPY K K DB 1 REPLACE", "COPY K K WRONG",
		"LMOVE K K LEFT RIGHT", "LMOVE K K RIGHT LEFT", "LMOVE K K UP DOWN", "RPOPLPUSH K K", "BLMOVE K K LEFT LEFT 0.001", "BRPOPLPUSH K K -1", "SMOVE K K V",
		"LMPOP 3 K K K RIGHT COUNT 2", "ZMPOP 2 K K MAX", "LMPOP 2 K K UP", "BLPOP K K K 0.001", "BRPOP K K x", "BZPOPMIN K K 0.001", "BZMPOP 0.001 2 K K MIN COUNT 2",
		"XREAD STREAMS K K 0 0", "XREAD COUNT 1 BLOCK 1 STREAMS K K $ 0", "XREAD STREAMS K K + +", "XREADGROUP GROUP g me STREAMS K K > >",
		"XREADGROUP GROUP g me COUNT 1 STREAMS K K 0 >",
		"LMOVEM K K LEFT LEFT COUNT 3 BULK", "LMOVEM K K RIGHT LEFT EXACTLY N OBO", "BLMOVEM K K RIGHT RIGHT 0.001 COUNT 2 OBO", "SUNIONCARD 2 K K", "SDIFFCARD 2 K K",
		"ZMOVE K K MIN", "ZMOVE K K MAX COUNT N", "ZMOVE K K BYSCORE (0 N", "ZMOVE K K BYSCORE N +inf COUNT 1", "BZMOVE K K MAX 0.001 COUNT 2",
		"ZMOVEMEMBER K K MEMBERS 3 V V V", "ZMOVEMEMBER K K NX MEMBERS 2 V V", "ZMOVEMEMBER K K MEMBERS 2 V V XX", "ZADD K 0.5 V -inf V 2 V",
		"HIMPORT PREPARE s y x;HIMPORT SET K s V V;HGET K x", "HIMPORT PREPARE s x;MULTI;HIMPORT SET K s V;HIMPORT SET K t V;HGET K x;EXEC",
		"SUNION K K", "SINTER K K", "SDIFF K K", "SINTERCARD 2 K K", "SUNIONSTORE K K K", "SINTERSTORE K K K", "SDIFFSTORE K K K",
		"ZUNION 2 K K WITHSCORES", "ZINTERCARD 2 K K", "ZUNIONSTORE K 2 K K WEIGHTS 2 3", "ZINTERSTORE K 2 K K", "ZDIFFSTORE K 2 K K", "ZRANGESTORE K K 0 0",
		"BITOP XOR K K K", "BITOP NOT K K", "PFCOUNT K K", "PFMERGE K K K", "LCS K K", "SORT K ALPHA STORE K", "GEOSEARCHSTORE K K FROMLONLAT 1 1 BYRADIUS 900 km",
		"MULTI;INCR K;LPUSH K V;PING;MGET K K;DEL K K;EXEC", "MULTI;MSET K V K V;SELECT 1;APPEND K V;SELECT 0;BLPOP K 0;EXEC",
		"EVAL " + appendScript + " 2 K K V", "MOVE K 1", "LRANGE K 0 -1", "GET K",
		"WATCH K K;SET K V;MULTI;STRLEN K;SET K V;EXEC", "WATCH a b;MULTI;EXEC",
		"MULTI;GET K;EVAL " + appendScript + " 1 K V;GET K;EVALSHA " + digest(appendScript) + " 1 K V;EVAL_RO return{KEYS,#ARGV} 1 K V;EVAL return(1) 0;EXEC",
		"MULTI;SET K V;COMMAND GETKEYS GET K;ACL WHOAMI;EVALSHA " + digest("unknown") + " 1 K;FCALL unknown 1 K;EVAL ( 1 K;MGET a b;EXEC",
	}
	var b strings.Builder
	for word := range strings.SplitSeq(strings.ReplaceAll(templates[r.IntN(len(templates))], ";", " ; "), " ") {
		switch word {
		case "K":
			word = string("abcf"[r.IntN(4)])
		case "V", "N":
			word = strconv.Itoa(r.IntN(4))
		case "N-N":
			word = fmt.Sprint(1+r.IntN(9), "-", r.IntN(9))
		}
		b.WriteString(word + " ")
	}
	return b.String()
}

// randomTransaction returns a MULTI of random commands whose replies have a fixed order.
func randomTransaction(r *rand.Rand) string {
	commands := []string{"MULTI"}
	for n := 2 + r.IntN(5); len(commands) < n; {
		if c := randomCommand(r); !strings.Contains(c, ";") && !slices.Contains([]string{"SUNION", "SINTER", "SDIFF"}, strings.Fields(c)[0]) {
			commands = append(commands, c)
		}
	}
	return strings.Join(commands, ";") + ";EXEC"
}

// exact returns the encoding of the last reply to commands, with the members of sets in order.
func (s dialogue) exact(commands string, proto int) string {
	var v resp.Value
	for command := range strings.SplitSeq(commands, ";") {
		s.send(command)
		v = s.value()
	}
	if slices.Contains([]string{"SUNION", "SINTER", "SDIFF"}, strings.Fields(commands)[0]) {
		slices.SortFunc(v.Elems, func(a, b resp.Value) int { return strings.Compare(a.Text(), b.Text()) })
	}
	w := resp.NewWriter(nil, proto)
	v.AppendTo(w)
	return string(w.Bytes())
}

func TestCrossShardCommands(t *testing.T) {
	quiet.Require(t) // it shortens the node timeout with CONFIG SET
	t.Parallel()
	c := newShards(t, "--cluster-databases", "2")
	run := func(name string, test func(*testing.T, dialogue)) {
		t.Run(name, func(t *testing.T) {
			c.AwaitAll("is empty", func(n *proc.Node) bool { return n.Do("FLUSHALL") == "OK" })
			test(t, dialogueWith(t, c.endpoint))
		})
	}
	configure := func(t *testing.T, n *proc.Node, name, value string) {
		old := n.MustReply("CONFIG", "GET", name).Elems[1].Text()
		n.Must("CONFIG", "SET", name, value)
		t.Cleanup(func() { n.Must("CONFIG", "SET", name, old) })
	}
	run("MAXCOUNT and MAXSIZE stop at the same entry as on one server", func(t *testing.T, s dialogue) {
		alone, r := dialogueWith(t, proc.NewNode(t).Start().Addr()), rand.New(rand.NewPCG(1, 2))
		for i := range 60 {
			proto, limits := 2+i%2, fmt.Sprint(" MAXCOUNT ", 1+r.IntN(30), " MAXSIZE ", 1+r.IntN(20+12*i), " STREAMS a b c ")
			for _, command := range []string{
				fmt.Sprintf("HELLO %d;XGROUP CREATE %c g 0 MKSTREAM;XADD %c %d f v", proto, "abc"[i%3], "abc"[r.IntN(3)], i+1),
				"XREAD" + limits + "0 0 0", "XREADGROUP GROUP g me" + limits + []string{"0 0 0", "0 > 0", "> 0 >", "0 0 0", "> > >"}[i%5],
			} {
				require.Equal(t, alone.exact(command, proto), s.exact(command, proto), command)
			}
		}
	})
	run("replies and data equal those of one server", func(t *testing.T, s dialogue) {
		alone := dialogueWith(t, proc.NewNode(t, "--databases", "2").Start().Addr())
		r := rand.New(rand.NewPCG(1, 2))
		for _, proto := range []int{2, 3} {
			s.do(fmt.Sprint("HELLO ", proto))
			alone.do(fmt.Sprint("HELLO ", proto))
			for i := range 600 {
				command := randomCommand(r)
				if i%3 == 0 {
					command = randomTransaction(r)
				}
				require.Equal(t, alone.exact(command, proto), s.exact(command, proto), command)
				const state = "MULTI;TYPE a;TYPE b;TYPE c;TYPE f;PEXPIRETIME a;PEXPIRETIME b;PEXPIRETIME c;SELECT 1;MGET a b c f;SELECT 0;MGET a b c f;EXEC"
				if r.IntN(8) == 0 {
					require.Equal(t, alone.do(state), s.do(state), "after %s", command)
				}
			}
		}
	})
	run("refusals do not depend on the shard", func(t *testing.T, s dialogue) {
		for _, keys := range []string{"b c", "b f"} {
			require.Regexp(t, "^-EXECABORT.*declared keys", s.do("MULTI;SET a 1;EVAL redis.pcall('GET','a') 2 "+keys+";EXEC"))
			require.Regexp(t, "^-EXECABORT.*'dbsize' covers all shards", s.do("MULTI;SET a 1;MGET "+keys+";DBSIZE;EXEC"))
			require.Regexp(t, "^-CROSSSLOT.*'migrate'.*because", s.do("MULTI;SET a 1;MIGRATE 127.0.0.1 1 b 0 1;EXEC"))
			require.Equal(t, "0", s.do("EXISTS a"))
		}
	})
	run("a script in a transaction uses only its own slot", func(t *testing.T, s dialogue) {
		const set = "EVAL return(redis.pcall('SET',ARGV[1],1))"
		for _, other := range []string{"c", "f"} {
			require.Regexp(t, `^\[1 OK -ERR.*only use the slot.* -ERR.*only use the slot.* -ERR.*whole keyspace\]$`,
				s.do("MULTI;LPUSH "+other+" x;"+set+" 1 b {b}undeclared;"+set+" 1 b "+other+";"+set+" 0 "+other+";EVAL return(redis.pcall('FLUSHALL')) 1 b;EXEC"))
			require.Equal(t, "[list 1]", s.do("MULTI;TYPE "+other+";GET {b}undeclared;EXEC"))
		}
		require.Regexp(t, `^\[1 OK \[w\] -ERR BY option.*\]$`, s.do("MULTI;RPUSH a 1;SET {a}1 w;SORT a GET {a}*;SORT c BY {k}*;EXEC"))
	})
	run("a script in a transaction lists no moving keys of other slots", func(t *testing.T, s dialogue) {
		const listMoving = "MULTI;TYPE c;EVAL return(redis.pcall('CLUSTER','LOCALSTATE','MOVING')) 1 b;EXEC"
		require.Regexp(t, `^\[none \[\d* \]\]$`, s.do(listMoving))
		c.Nodes[0].MustRetry("CLUSTER", "SETSLOT", slot.OfString("f"), "MIGRATING", c.Nodes[2].ID)
		defer c.Nodes[0].MustRetry("CLUSTER", "SETSLOT", slot.OfString("f"), "STABLE")
		require.Regexp(t, `^\[none -TRYAGAIN.*other slots.*\]$`, s.do(listMoving))
	})
	run("a script is found on the entry node or on the owner", func(t *testing.T, s dialogue) {
		s.do("SCRIPT LOAD return(1)")
		c.Nodes[1].Must("SCRIPT", "FLUSH")
		c.Nodes[2].Must("SCRIPT", "LOAD", "return(2)")
		require.Equal(t, "[1 2]", s.do("MULTI;EVALSHA "+digest("return(1)")+" 1 c;EVALSHA_RO "+digest("return(2)")+" 1 a;EXEC"))
	})
	run("an endless script is stopped", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[1], "busy-reply-threshold", "20")
		require.Regexp(t, `^\[1 -ERR Script stopped.* 2 1\]$`, s.do("MULTI;INCR a;EVAL redis.call('INCR','c')repeat(pcall)(type,1)until(false) 1 c;INCR c;INCR b;EXEC"))
	})
	run("many endless scripts are stopped", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[1], "busy-reply-threshold", "250")
		const scripts = 200 // with the full limit for each, they would outlast the wait for the results
		reply := s.do("MULTI;INCR a;" + strings.Repeat("EVAL repeat(type)(1)until(false) 1 c;", scripts) + "EXEC")
		require.Equal(t, scripts, strings.Count(reply, "Script stopped"))
	})
	run("commands without keys run only if the transaction does", func(t *testing.T, s dialogue) {
		require.Regexp(t, `(?s)^\[OK \[maxmemory 0\] OK .*db0:keys=2.* \[news 0\]\]$`, s.do("MULTI;SET a 1;CONFIG GET maxmemory;SET c 1;INFO keyspace;PUBSUB NUMSUB news;EXEC"))
		c.Nodes[0].Do("AUTH", "stranger", "wrong")
		require.Equal(t, "(nil)", s.do("WATCH a;SET a 2;MULTI;GET c;ACL LOG RESET;EXEC"))
		require.Contains(t, c.Nodes[0].Do("ACL", "LOG"), "stranger")
	})
	run("EXEC checks the permission for a command without keys again", func(t *testing.T, s dialogue) {
		c.AwaitAll("has the user", func(n *proc.Node) bool {
			return n.Do("ACL", "SETUSER", "revoked", "on", "nopass", "~*", "+@all") == "OK"
		})
		require.Equal(t, "QUEUED", s.do("AUTH revoked x;MULTI;SET a 1;SET c 1;CONFIG SET cluster-announce-human-nodename changed"))
		c.Nodes[0].Must("ACL", "SETUSER", "revoked", "-config")
		require.Regexp(t, "^-EXECABORT.*NOPERM", s.do("EXEC"))
		require.Equal(t, "0", s.do("EXISTS a c"))
	})
	run("a slot that was left migrating ends the wait", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[0], "cluster-endpoint-retry-timeout", "50")
		c.Nodes[1].MustRetry("CLUSTER", "SETSLOT", slot.OfString("c"), "MIGRATING", c.Nodes[2].ID)
		require.Regexp(t, "^-CLUSTERDOWN Slot 7365 is still being migrated", s.do("MSET b 1 c 1"))
		c.Nodes[1].MustRetry("CLUSTER", "SETSLOT", slot.OfString("c"), "STABLE")
		require.Equal(t, "0", s.do("EXISTS b"))
	})
	run("size limit", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[0], "cluster-cross-shard-max-size", "2048")
		s.do("SETRANGE b 1500 x;SETRANGE c 1500 x;SETRANGE f 1500 x;SET a kept")
		for _, command := range []string{"BITOP OR a b c", "BITOP OR a b f", "MSET a 1 b " + strings.Repeat("x", 3000)} {
			require.Regexp(t, "^-CROSSSLOT.*cluster-cross-shard-max-size", s.do(command))
		}
		require.Equal(t, "kept", s.do("GET a"))
		c.Nodes[1].Must("RPUSH", "k", strings.Repeat("x", 3000))
		require.Regexp(t, "^-CROSSSLOT.*cluster-cross-shard-max-size", s.do("LMOVE k {a}list LEFT LEFT"))
		require.Equal(t, "1", s.do("LLEN k"))
		require.Equal(t, "OK", s.do("RENAME b c"), "a value that is only replaced is not copied")
	})
	run("options count once for each key", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[0], "cluster-cross-shard-max-size", "2048")
		keys := strings.Repeat(" a b", 10)
		require.Regexp(t, "^-CROSSSLOT.*max-size", s.do("XREAD"+strings.Repeat(" COUNT 1", 20)+" STREAMS"+keys+strings.Repeat(" 0", 20)))
		require.Regexp(t, "^-CROSSSLOT.*max-size", s.do("MSETEX 20"+keys+" c c"+keys[4:]+" EX "+strings.Repeat("1", 500)))
	})
	run("a step may exceed proto-max-bulk-len", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[1], "proto-max-bulk-len", "1mb")
		value := strings.Repeat("x", 600<<10)
		require.Equal(t, "OK", s.do("MSET b 1 c "+value+" k "+value))
	})
	run("the replies of reads are bounded, wherever the slots are", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[0], "cluster-cross-shard-max-size", "1024")
		s.do("SADD c member;SETRANGE k 10000 x;SETRANGE b 10000 x;SETRANGE f 10000 x")
		for _, other := range []string{"k", "f"} { // with a, the request crosses shards
			require.Regexp(t, "^-ERR The reply is too large", s.do("MGET a b "+other))
			require.Regexp(t, "^-EXECABORT.*too large", s.do("MULTI;INCR {"+other+"}n;GET a;GET b;GET b;EXEC"))
			require.Regexp(t, `^\[10002 -ERR The reply is too large.* 10002 -ERR The reply is too large.* 0\]$`,
				s.do("MULTI;SETRANGE b 10001 x;GET b;SETRANGE "+other+" 10001 x;GET "+other+";EXISTS a;EXEC"))
			require.Equal(t, "0", s.do("EXISTS {"+other+"}n"))
		}
		require.Regexp(t, `^\[1 0 -ERR The reply is too large.* 1\]$`, s.do("MULTI;INCR a;SADD c member;SRANDMEMBER c -100000;INCR g;EXEC"))
		configure(t, c.Nodes[0], "cluster-cross-shard-split", "yes")
		require.Regexp(t, "^-ERR The reply is too large", s.do("MGET b k"))
		job := strings.Repeat("x", 20000)
		require.Equal(t, "[g "+job+"]", s.do("DEL g;RPUSH g "+job+";BLPOP g b 0"), "a pop delivers what it takes")
	})
	run("a write waits for MIGRATE", func(t *testing.T, s dialogue) {
		target, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer target.Close()
		s.do("SET c old")
		mover := dialogueWith(t, c.Nodes[1].Addr())
		mover.send(fmt.Sprintf("MIGRATE 127.0.0.1 %d c 0 600000", target.Addr().(*net.TCPAddr).Port))
		silent, err := target.Accept()
		require.NoError(t, err)
		defer silent.Close()
		retries := c.Nodes[0].Number("cross_shard_retries")
		s.send("MSET b new c new")
		c.Nodes[0].Await("retries the transaction", func() bool { return c.Nodes[0].Number("cross_shard_retries") > retries })
		require.Equal(t, "old", c.Nodes[1].Do("GET", "c"))
		require.NoError(t, target.Close())
		require.NoError(t, silent.Close())
		require.Error(t, mover.value().Err())
		require.Equal(t, "OK", proc.Text(s.value()))
		require.Equal(t, "[new new]", s.do("MGET b c"))
	})
	run("a shard that refuses leaves all unchanged", func(t *testing.T, s dialogue) {
		s.do("SADD f member;SADD k member")
		configure(t, c.Nodes[1], "maxmemory", "1")
		for _, command := range []string{"RENAME f c", "RENAMENX f c", "SMOVE f c member"} {
			require.Regexp(t, "^-OOM", s.do(command), command)
		}
		require.Equal(t, "OK", s.do("RENAME k c;RENAME c k"), "within a shard, nothing is copied")
		require.Equal(t, "OK", s.do("RENAME k f"), "a full shard can give data away")
		require.Regexp(t, "^-EXECABORT.*OOM", s.do("MULTI;SET a 1;EVAL "+appendScript+" 1 c x;EXEC"))
		require.Regexp(t, "^-OOM", s.do("MSET a 1 b 1 c 1"))
		require.Regexp(t, "^-EXECABORT.*OOM", s.do("MULTI;SET a 1;SET b 1;SET c 1;EXEC"))
		require.Equal(t, "0", s.do("EXISTS a b c"))
	})
	run("a full entry node queues a transaction for a shard with room", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[0], "maxmemory", "1")
		require.Regexp(t, "^-OOM", s.do("SET b 1"))
		require.Equal(t, "[OK]", s.do("MULTI;SET a "+strings.Repeat("v", 3<<20)+";EXEC"))
	})
	run("the owner checks the client's own command", func(t *testing.T, s dialogue) {
		for _, n := range c.Nodes {
			n.Must("ACL", "SETUSER", "mover", "on", "nopass", "~*", "+lmove", "+rename")
		}
		s.do("RPUSH b x y;AUTH mover any")
		require.Equal(t, "x", s.do("LMOVE b c LEFT LEFT"))
		c.Nodes[1].Must("ACL", "SETUSER", "mover", "-rename")
		require.Regexp(t, "^-NOPERM", s.do("RENAME b c"))
		require.Equal(t, "OK", s.do("RENAME b a"))
		for _, n := range c.Nodes {
			n.Must("ACL", "SETUSER", "mover", "+eval", "+multi", "+exec", "+get")
		}
		require.Regexp(t, `^\[\(nil\) -NOPERM ACL failure in script.*\]$`, s.do("MULTI;GET f;EVAL "+appendScript+" 1 k x;EXEC"))
		c.Nodes[1].Must("ACL", "SETUSER", "narrow", "on", "nopass", "~b", "+@all")
		require.Regexp(t, "^-NOPERM Only a node", dialogueWith(t, c.Nodes[1].Addr()).do("AUTH narrow any;CLUSTER TXNSTEP x"))
	})
	run("WATCH sees the ordinary port", func(t *testing.T, s dialogue) {
		s.do("WATCH a c")
		c.Nodes[2].Must("SET", "a", "changed")
		require.Equal(t, "(nil)", s.do("MULTI;SET b 1;SET c 1;EXEC"))
		require.Equal(t, "[OK OK]", s.do("WATCH a c;MULTI;SET b 1;SET c 1;EXEC"))
	})
	run("a tracking client does not cache", func(t *testing.T, s dialogue) {
		require.Equal(t, "[(nil) (nil)]", s.do("HELLO 3;CLIENT TRACKING on;MGET a c"))
		require.Equal(t, "[invalidate [a c]]", proc.Text(s.value()))
	})
	run("blocked clients take only what they deliver", func(t *testing.T, s dialogue) {
		block := func(command string, blocked int) dialogue {
			waiter := dialogueWith(t, c.endpoint)
			waiter.send(command)
			c.Nodes[0].AwaitInfo("cross_shard_blocked_clients", strconv.Itoa(blocked))
			return waiter
		}
		first, gone := block("BRPOP a b c 0", 1), block("BRPOP a b c 0", 2)
		require.NoError(t, gone.Close())
		c.Nodes[0].AwaitInfo("cross_shard_blocked_clients", "1")
		s.do("MULTI;RPUSH c 1;RPUSH a 2;EXEC")
		require.Equal(t, "[a 2]", proc.Text(first.value()))
		require.Equal(t, "1", s.do("RPOP c"))

		mover, local := block("BLMOVE c a LEFT LEFT 0", 1), dialogueWith(t, c.Nodes[2].Addr())
		local.send("BLPOP a 0")
		c.Nodes[1].Must("RPUSH", "c", "job")
		require.Equal(t, "job", proc.Text(mover.value()))
		require.Equal(t, "[a job]", proc.Text(local.value()))

		s.do("XADD a 1-1 old entry;XGROUP CREATE a g $;XGROUP CREATE c g $ MKSTREAM")
		reader, member := block("XREAD BLOCK 0 STREAMS a c $ $", 1), block("XREADGROUP GROUP g me BLOCK 0 STREAMS a c > >", 2)
		s.do("XADD c 2-2 new entry")
		require.Equal(t, "[[c [[2-2 [new entry]]]]]", proc.Text(reader.value()))
		require.Equal(t, "[[c [[2-2 [new entry]]]]]", proc.Text(member.value()))
	})
	run("a hold without a coordinator times out", func(t *testing.T, s dialogue) {
		configure(t, c.Nodes[1], "cluster-node-timeout", "1000")
		mustStep(c.Nodes[1], holdRequest(1, "c"))
		require.Equal(t, "OK", s.do("MSET b 1 c 1"))
	})
	run("the checker fails without holds", func(t *testing.T, _ dialogue) {
		configure(t, c.Nodes[0], "cluster-cross-shard-split", "yes")
		proc.Await(t, "a history that is not linearizable", func() bool {
			w := startWorkload(t, []string{c.endpoint})
			w.awaitProgress()
			return !w.stop().linearizable(t)
		})
	})
}

// A prepared transaction whose home is down survives a restart from both kinds of file, keeps its slot unchanged and in place,
// and shows in the status until an operator or the home resolves it.
func TestPreparedTransactionWithoutItsHome(t *testing.T) {
	t.Parallel()
	c := newShards(t, "--cluster-require-full-coverage", "no", "--cluster-node-timeout", "1000", "--appendonly", "yes")
	owner, home := c.Nodes[1], c.Nodes[2]
	const first, second = "0000000000000000-1", "0000000000000000-2"
	home.Stop()
	owner.Must("DEBUG", "SET-ACTIVE-EXPIRE", 0)
	for _, tag := range []string{"{c}", "{k}"} {
		owner.MustRetry("SET", tag+"evictable", "1")
		owner.MustRetry("SET", tag+"expired", "1", "PX", 1)
	}
	mustStep(owner, prepareRequest(1, "c", "default", "INCR c"))
	owner.Must("DEBUG", "SET-ACTIVE-EXPIRE", 1)
	owner.AwaitInfo("expired_keys", "1")
	owner.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", 1)
	owner.Await("has nothing left to evict", func() bool { return strings.HasPrefix(owner.Do("SET", "k", "1"), "-OOM") })
	owner.Must("CONFIG", "SET", "maxmemory", 0)
	owner.Must("EVAL", "for i = 1, 50 do redis.call('RANDOMKEY') end redis.call('SCAN', 0, 'COUNT', 100000)", 0)
	require.Contains(t, owner.Info("db0"), "keys=2,", "the held slot keeps its keys")

	owner.Must("BGREWRITEAOF") // the first intent is in the base file, and the second in the log
	owner.AwaitAOF()
	mustStep(owner, prepareRequest(2, "g", "default", "INCR g"))
	c.Kill(owner)
	owner.Start()
	owner.AwaitInfo("cross_shard_held", "2")
	require.Regexp(t, first+".*INCR c.*"+second+".*INCR g", owner.Do("CLUSTER", "TRANSACTIONS"))
	owner.Await("serves other slots", func() bool { return owner.Do("GET", "k") == "(nil)" })

	reader, counter := dialogueWith(t, owner.Addr()), dialogueWith(t, owner.Addr())
	reader.send("GET c")
	counter.send("DBSIZE")
	owner.AwaitInfo("blocked_clients", "2")
	require.Contains(t, owner.Do("EVAL", "return redis.call('GET', 'c')", 1, "k"), "cross-shard transaction holds")
	require.True(t, refused(owner.Do("CLUSTER", "MOVESLOTSRANGE", c.Nodes[0].ID, slot.OfString("g"), slot.OfString("g"))))
	c.Await("the status shows the transaction", func() bool {
		out, _ := proc.Run(proc.Binary(), "cluster", "status", owner.Addr())
		return strings.Contains(out, "CLUSTER RESOLVE")
	})

	owner.MustRetry("CLUSTER", "RESOLVE", first, "COMMIT")
	require.Equal(t, "1", proc.Text(reader.value()))
	require.True(t, refused(owner.Do("CLUSTER", "RESOLVE", first, "COMMIT")))
	home.Start()
	require.NoError(t, counter.value().Err())
	require.Equal(t, "0", owner.Info("cross_shard_prepared"))
	owner.AwaitReply("0", "EXISTS", "g") // the home has no decision, so the second one is aborted
}

// Every backup that is taken during transfers has the sum 0.
func testBackupHasNoHalfTransaction(t *testing.T, c *shards) {
	w, dir := startWorkload(t, []string{c.endpoint}), t.TempDir()
	const backups = 4
	for i := range backups {
		w.awaitProgress()
		c.Tool("backup", c.Nodes[0].Addr(), filepath.Join(dir, strconv.Itoa(i)), "--max-pause", "10s")
	}
	w.stop()
	s := dialogueWith(t, c.endpoint)
	for i := range backups {
		c.Tool("restore", c.Nodes[0].Addr(), filepath.Join(dir, strconv.Itoa(i)), "--flush", "--no-undo", "--yes")
		s.send("MGET " + strings.Join(accounts, " "))
		require.Zero(t, balance(s.value()), "backup %d", i)
	}
}

// The script outlasts both the entry node's usual wait for its shard and the hold on the earlier shard.
func TestCrossShardReadOutlastsHoldTimeout(t *testing.T) {
	t.Parallel()
	c := newShards(t, "--cluster-node-timeout", "2000", "--busy-reply-threshold", "1100")
	heldLast := "a"
	if c.Nodes[1].Must("CLUSTER", "MYSHARDID") > c.Nodes[2].Must("CLUSTER", "MYSHARDID") {
		heldLast = "c"
	}
	reply := dialogueWith(t, c.endpoint).do("MULTI;EVAL_RO repeat(type)(1)until(false) 1 " + heldLast + ";INCR a;INCR c;EXEC")
	require.Regexp(t, `^\[-ERR Script stopped.* 1 1\]$`, reply)
}

func testPipelineRunsAfterItsClientLeaves(t *testing.T, c *shards) {
	s, want := dialogueWith(t, c.endpoint), 0
	for _, last := range []string{"QUIT", "PING", "BLPOP none 0"} {
		var pipeline strings.Builder
		for range 100 {
			fmt.Fprintf(&pipeline, "SET k%d 1\r\nMSET a%[1]d 1 b%[1]d 1\r\n", want)
			want += 3
		}
		conn, err := net.Dial("tcp", c.endpoint)
		require.NoError(t, err)
		_, err = conn.Write([]byte(pipeline.String() + last + "\r\n"))
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		require.Eventually(t, func() bool {
			return s.do("DBSIZE") == strconv.Itoa(want) && proc.Field(c.Nodes[0].Must("INFO", "everything"), "endpoint_clients") == "1"
		}, proc.Patience, 20*time.Millisecond, "the writes before %s run, and the connection is closed", last)
	}
}
