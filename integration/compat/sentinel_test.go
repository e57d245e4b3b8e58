//go:build integration

package compat

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// Programs that the tests of Sentinel mode start with a configuration file.
type program struct {
	name string
	argv func(t testing.TB, file string) []string
}

var (
	ourServer    = program{"sextant", func(_ testing.TB, file string) []string { return []string{proc.Binary(), "server", file} }}
	ourSentinel  = program{"sextant sentinel", func(_ testing.TB, file string) []string { return []string{proc.Binary(), "sentinel", file} }}
	realServer   = program{"redis", func(t testing.TB, file string) []string { return []string{realRedis(t), file} }}
	realSentinel = program{"redis-sentinel", func(t testing.TB, file string) []string { return []string{realRedis(t), file, "--sentinel"} }}
)

// serve starts a program on a port of its own with these lines in its file, whose path it returns.
func (p program) serve(t testing.TB, port int, pass string, lines ...string) (*server, string) {
	file := configFile(t, "sentinel.conf", append([]string{"bind 127.0.0.1", "port " + strconv.Itoa(port), "dir " + t.TempDir()}, lines...)...)
	s := named(p.name, proc.NewNodeAt(t, port, p.argv(t, file)...))
	s.Client.Password = pass
	s.Start()
	return s, file
}

// hurry has a Sentinel look and tell more often than every ten and two seconds: Sentinel's own switch. Four publish periods are also how
// long it looks on before it makes a replica of one that another is just promoting: not too short.
func hurry(s *server) {
	s.T.Helper()
	require.Equal(s.T, "OK", s.say("SENTINEL", "DEBUG", "info-period", "300", "publish-period", "1000", "ask-period", "300", "slave-reconf-timeout", "3000"))
}

// Three Sentinels watch one primary with two replicas, all with passwords, as their guide has it: quorum 2. The primary is killed; a
// replica takes its place, the other is pointed to it, the old one comes back as a replica, and clients that ask Sentinel find the way.
// Whose programs they are makes no difference: real Sentinels and ours vote together.
func TestSentinelsFailOver(t *testing.T) {
	t.Parallel()
	for name, of := range map[string]struct {
		server    program
		sentinels [3]program
	}{
		"Sextants by real ones": {ourServer, [3]program{realSentinel, realSentinel, realSentinel}},
		"Sextants by ours":      {ourServer, [3]program{ourSentinel, ourSentinel, ourSentinel}},
		"Redis by both":         {realServer, [3]program{ourSentinel, realSentinel, realSentinel}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			failOver(t, of.server, of.sentinels)
		})
	}
}

func failOver(t *testing.T, data program, sentinels [3]program) {
	const pass = "secret"
	ports := proc.FreePorts(t, 6)
	var nodes, watchers []*server
	files := map[*server]string{}
	for i, port := range ports[:3] {
		conf := []string{"requirepass " + pass, "masterauth " + pass, quick}
		if i > 0 {
			conf = append(conf, "replicaof 127.0.0.1 "+strconv.Itoa(ports[0]))
		}
		n, file := data.serve(t, port, pass, conf...)
		nodes, files[n] = append(nodes, n), file
	}
	primary := nodes[0]
	require.Equal(t, "OK", primary.say("SET", "before", "1"))
	for _, n := range nodes[1:] {
		n.inSync(primary)
	}
	for i, port := range ports[3:] {
		w, _ := sentinels[i].serve(t, port, "",
			fmt.Sprintf("sentinel monitor mymaster 127.0.0.1 %d 2", primary.Port),
			"sentinel auth-pass mymaster "+pass,
			"sentinel down-after-milliseconds mymaster 1500",
			"sentinel failover-timeout mymaster 10000",
			"sentinel parallel-syncs mymaster 1")
		hurry(w)
		watchers = append(watchers, w)
	}
	watch := watchers[0]
	for _, w := range watchers {
		w.Await("knows the replicas and the others", func() bool {
			m := fields(w, "MASTER", "mymaster")
			return m["num-slaves"] == "2" && m["num-other-sentinels"] == "2" && m["flags"] == "master"
		})
		w.Await("sees the replicas in order", func() bool {
			text := w.say("SENTINEL", "REPLICAS", "mymaster")
			return strings.Count(text, "master-link-status\nok") == 2 && strings.Count(text, "flags\nslave\n") == 2
		})
	}
	m := fields(watch, "MASTER", "mymaster")
	assert.Equal(t, primary.info("server")["run_id"], m["runid"])
	assert.Equal(t, "master", m["role-reported"])
	require.Contains(t, watch.say("SENTINEL", "CKQUORUM", "mymaster"), "OK 3 usable Sentinels")
	require.Equal(t, 3, strings.Count(primary.say("CLIENT", "LIST"), "-pubsub"), "each Sentinel listens to the others here")

	// A client of the kind applications use.
	var addrs []string
	for _, w := range watchers {
		addrs = append(addrs, w.addr)
	}
	app := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addrs, Password: pass,
		DialTimeout: time.Second, ReadTimeout: time.Second, Protocol: 2, DisableIdentity: true})
	t.Cleanup(func() { _ = app.Close() })
	ctx := context.Background()
	require.NoError(t, app.Set(ctx, "app", "1", 0).Err())
	for _, n := range nodes[1:] {
		n.inSync(primary)
	}

	switches := watch.dial(t)
	switches.do(t, [][]string{{"SUBSCRIBE", "+switch-master"}})
	primary.Kill()
	master := func(w *server) string { return w.say("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") }
	old := "127.0.0.1\n" + strconv.Itoa(primary.Port)
	for _, w := range watchers {
		w.Await("names another master", func() bool { return master(w) != old && master(w) != "" })
	}
	var heir, other *server
	for i, n := range nodes[1:] {
		if master(watch) == "127.0.0.1\n"+strconv.Itoa(n.Port) {
			heir, other = n, nodes[2-i]
		}
	}
	require.NotNil(t, heir, master(watch))
	require.NoError(t, switches.SetDeadline(time.Now().Add(proc.Patience)))
	message, err := readReply(switches.in, nil)
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("message\n+switch-master\nmymaster 127.0.0.1 %d 127.0.0.1 %d", primary.Port, heir.Port), plain(message))
	require.Equal(t, "master", heir.info("replication")["role"])
	require.Equal(t, "1", heir.say("GET", "app"))
	require.Equal(t, "1", heir.say("GET", "before"))
	other.inSync(heir)
	heir.Await("takes the application's writes", func() bool {
		return app.Set(ctx, "app", "2", 0).Err() == nil && heir.say("GET", "app") == "2"
	})
	other.inSync(heir)
	require.Equal(t, "2", other.say("GET", "app"))
	require.Equal(t, "0", heir.info("stats")["sync_full"], "the other went on from where it was")
	require.NotEqual(t, "0", heir.info("stats")["sync_partial_ok"])

	// The old one comes back as the primary it was and is told better, and so is its file.
	primary.Start()
	primary.Await("is a replica now", func() bool {
		return primary.info("replication")["master_port"] == strconv.Itoa(heir.Port)
	})
	primary.inSync(heir)
	require.Equal(t, "2", primary.say("GET", "app"))
	for _, n := range []*server{primary, other} {
		fileSays(t, files[n], "replicaof 127.0.0.1 "+strconv.Itoa(heir.Port), true)
	}
	fileSays(t, files[heir], "replicaof", false)
	for _, w := range watchers {
		w.Await("sees two replicas in order", func() bool {
			// A Sentinel that still has the old primary's role on record would undo the failover below.
			text := w.say("SENTINEL", "REPLICAS", "mymaster")
			return strings.Count(text, "flags\nslave\n") == 2 && strings.Count(text, "role-reported\nslave\n") == 2
		})
	}

	// What is asked for by hand: a failover back, with everyone alive.
	require.Equal(t, "OK", primary.say("CONFIG", "SET", "replica-priority", "1"))
	watch.Await("knows the priority", func() bool {
		return strings.Contains(watch.say("SENTINEL", "REPLICAS", "mymaster"), "slave-priority\n1\n")
	})
	for attempt := 1; master(watch) != old; attempt++ { // Sentinel gives one up after failover-timeout, should the machine be slow
		require.LessOrEqual(t, attempt, 3)
		watch.Await("begins a failover", func() bool { return watch.say("SENTINEL", "FAILOVER", "mymaster") == "OK" })
		for end := time.Now().Add(20 * time.Second); master(watch) != old && time.Now().Before(end); {
			time.Sleep(10 * time.Millisecond) // the event is in another process
		}
	}
	heir.inSync(primary)
	other.inSync(primary)
	require.Equal(t, "2", primary.say("GET", "app"))
}

// fields are what a SENTINEL subcommand answers, by name.
func fields(w *server, words ...string) map[string]string {
	f := map[string]string{}
	all := lines(w.say(append([]string{"SENTINEL"}, words...)...))
	for i := 0; i+1 < len(all); i += 2 {
		f[all[i]] = all[i+1]
	}
	return f
}

// With tls-replication everything a Sentinel says goes over TLS, and so does what others say to it.
func TestSentinelsOverTLS(t *testing.T) {
	t.Parallel()
	f := tlstest.New(t).Files(t.TempDir(), "node")
	ports := proc.FreePorts(t, 6)
	secure := func(port int) []string {
		return []string{"tls-port " + strconv.Itoa(port), "tls-replication yes", "tls-cert-file " + f.Cert, "tls-key-file " + f.Key, "tls-ca-cert-file " + f.CA}
	}
	_, _ = ourServer.serve(t, ports[0], "", secure(ports[1])...)
	monitor := fmt.Sprintf("sentinel monitor mymaster 127.0.0.1 %d 2", ports[1])
	var sentinels []*server
	for i, p := range []program{ourSentinel, realSentinel} {
		s, _ := p.serve(t, ports[2+2*i], "", append(secure(ports[3+2*i]), monitor)...)
		hurry(s)
		sentinels = append(sentinels, s)
	}
	for i, s := range sentinels {
		s.Await("is connected with the primary and the other", func() bool {
			return fields(s, "MASTER", "mymaster")["flags"] == "master" && strings.Contains(s.say("SENTINEL", "CKQUORUM", "mymaster"), "OK 2 usable") &&
				strings.Contains(s.say("SENTINEL", "SENTINELS", "mymaster"), "flags\nsentinel\n")
		})
		require.Contains(t, s.say("SENTINEL", "SENTINELS", "mymaster"), "port\n"+strconv.Itoa(ports[5-2*i])+"\n")
	}
}

// The SENTINEL commands answer as those of the real one, errors and the order of fields included. Both watch the same primary.
func TestSentinelCommandsAsTheRealOnes(t *testing.T) {
	t.Parallel()
	ports := proc.FreePorts(t, 4)
	primary, _ := ourServer.serve(t, ports[0], "", quick)
	replica, _ := ourServer.serve(t, ports[1], "", quick, "replicaof 127.0.0.1 "+strconv.Itoa(ports[0]))
	replica.inSync(primary)
	monitor := fmt.Sprintf("sentinel monitor mymaster 127.0.0.1 %d 2", primary.Port)
	ours, _ := ourSentinel.serve(t, ports[2], "", monitor)
	theirs, _ := realSentinel.serve(t, ports[3], "", monitor)
	for _, s := range []*server{ours, theirs} {
		hurry(s)
		s.Await("knows everybody", func() bool {
			m := fields(s, "MASTER", "mymaster")
			return m["num-slaves"] == "1" && strings.Contains(s.say("SENTINEL", "SENTINELS", "mymaster"), "flags\nsentinel\n") &&
				strings.Contains(s.say("SENTINEL", "REPLICAS", "mymaster"), "master-link-status\nok")
		})
	}
	own := map[string]string{} // what is each one's own has the same name in both answers
	for _, s := range []*server{ours, theirs} {
		own[s.say("SENTINEL", "MYID")] = "<id>"
		own[strconv.Itoa(s.Port)] = "<port>"
	}
	same := func(text string) string {
		for is, name := range own {
			text = strings.ReplaceAll(text, is, name)
		}
		return passing.ReplaceAllString(text, "$1<ms>")
	}
	for _, line := range strings.Split(strings.TrimSpace(fmt.Sprintf(sentinelCalls, primary.Port)), "\n") {
		words, ok := resp.SplitArgs([]byte(line), nil)
		require.True(t, ok, line)
		argv := make([]string, len(words))
		for i, w := range words {
			argv[i] = string(w)
		}
		assert.Equal(t, same(theirs.cli(argv...)), same(ours.cli(argv...)), line)
	}
}

// passing are fields that are something else at each moment.
var passing = regexp.MustCompile(`((?:last-[a-z-]*|info-refresh|role-reported-time|link-pending-commands|slave-repl-offset)\n)\d+`)

// sentinelCalls are played to both, %[1]d is the primary's port.
const sentinelCalls = `
PING
ROLE
SENTINEL MASTERS
SENTINEL MASTER mymaster
SENTINEL MASTER nobody
SENTINEL REPLICAS mymaster
SENTINEL SLAVES mymaster
SENTINEL SENTINELS mymaster
SENTINEL SENTINELS nobody
SENTINEL GET-MASTER-ADDR-BY-NAME mymaster
SENTINEL GET-MASTER-ADDR-BY-NAME nobody
SENTINEL CKQUORUM mymaster
SENTINEL CKQUORUM nobody
SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 %[1]d 0 *
SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *
SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 x 0 *
SENTINEL PENDING-SCRIPTS
SENTINEL SET mymaster quorum 3 parallel-syncs 2
SENTINEL CKQUORUM mymaster
SENTINEL SET mymaster quorum 0
SENTINEL SET mymaster quorum x
SENTINEL SET mymaster quorum
SENTINEL SET mymaster nothing 1
SENTINEL SET mymaster notification-script /bin/true
SENTINEL SET mymaster rename-command CONFIG ""
SENTINEL SET nobody quorum 1
SENTINEL MASTER mymaster
SENTINEL MONITOR mymaster 127.0.0.1 %[1]d 1
SENTINEL MONITOR other 127.0.0.1 %[1]d 0
SENTINEL MONITOR other 127.0.0.1 %[1]d x
SENTINEL MONITOR other 127.0.0.1 x 1
SENTINEL MONITOR other 127.0.0.1 70000 1
SENTINEL MONITOR other nowhere.invalid %[1]d 1
SENTINEL MONITOR other 127.0.0.1 %[1]d 1
SENTINEL GET-MASTER-ADDR-BY-NAME other
SENTINEL REMOVE other
SENTINEL REMOVE other
SENTINEL CONFIG GET announce-port
SENTINEL CONFIG SET announce-port 70000
SENTINEL CONFIG SET announce-ip 127.0.0.1
SENTINEL CONFIG GET announce-ip
SENTINEL DEBUG
SENTINEL DEBUG info-period 0
SENTINEL DEBUG nothing 1
SENTINEL SIMULATE-FAILURE HELP
SENTINEL SIMULATE-FAILURE nothing
SENTINEL FLUSHCONFIG
SENTINEL FAILOVER nobody
SENTINEL RESET nobody
SENTINEL RESET my*
SENTINEL NOTHING
SENTINEL MASTER
SENTINEL
PUBLISH news 1
PUBLISH __sentinel__:hello nonsense
GET key
SUBSCRIBE
COMMAND COUNT x
`

// A Sentinel goes on from its file, and so does a real one from ours, and we from theirs: it is the same Sentinel to the others.
func TestASentinelGoesOnFromItsFile(t *testing.T) {
	t.Parallel()
	ports := proc.FreePorts(t, 4)
	primary, _ := ourServer.serve(t, ports[0], "", quick)
	replica, _ := ourServer.serve(t, ports[1], "", quick, "replicaof 127.0.0.1 "+strconv.Itoa(ports[0]))
	replica.inSync(primary)
	monitor := []string{fmt.Sprintf("sentinel monitor mymaster 127.0.0.1 %d 2", primary.Port), "# of mine", "sentinel down-after-milliseconds mymaster 60000"}
	s, file := ourSentinel.serve(t, ports[2], "", monitor...)
	other, _ := ourSentinel.serve(t, ports[3], "", monitor...)
	for _, s := range []*server{s, other} {
		hurry(s)
		s.Await("knows everybody", func() bool {
			m := fields(s, "MASTER", "mymaster")
			return m["num-slaves"] == "1" && m["num-other-sentinels"] == "1"
		})
	}
	s.Await("can fail over", func() bool { return s.say("SENTINEL", "FAILOVER", "mymaster", "COORDINATED") == "OK" })
	heir := "127.0.0.1\n" + strconv.Itoa(replica.Port)
	for _, s := range []*server{s, other} {
		s.Await("knows the new primary", func() bool {
			return s.say("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == heir && fields(s, "MASTER", "mymaster")["failover-state"] == ""
		})
	}
	id, epoch := s.say("SENTINEL", "MYID"), fields(s, "MASTER", "mymaster")["config-epoch"]
	require.NotEqual(t, "0", epoch)
	primary.Kill() // what is known of it comes from the file alone
	for _, p := range []program{ourSentinel, realSentinel, ourSentinel} {
		s.Stop()
		s.Argv = p.argv(t, file)
		s.Start()
		require.Equal(t, id, s.say("SENTINEL", "MYID"))
		m := fields(s, "MASTER", "mymaster")
		require.Equal(t, []string{"1", "1", epoch, "60000"}, []string{m["num-slaves"], m["num-other-sentinels"], m["config-epoch"], m["down-after-milliseconds"]}, p.name)
		require.Equal(t, heir, s.say("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))
		require.Equal(t, "1", fields(other, "MASTER", "mymaster")["num-other-sentinels"])
		fileSays(t, file, "# of mine", true)
	}
}
