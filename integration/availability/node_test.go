package availability

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// node is one server. Changes to binary, ip, port and directives take effect at its next start.
type node struct {
	c          *cluster
	binary     string
	ip         string
	port       int
	directives []string
	dir        string

	id      string
	process *proc.Process // nil before the first start
}

func (c *cluster) newNode(directives ...string) *node {
	n := &node{c: c, binary: c.binary, ip: "127.0.0.1", port: proc.FreePort(c.t), directives: directives}
	if ownAddresses {
		n.ip = fmt.Sprintf("127.1.%d.%d", n.port>>8, n.port&0xff)
	}
	n.dir = filepath.Join(c.dir, strconv.Itoa(n.port))
	c.check(os.Mkdir(n.dir, 0o755))
	c.nodes = append(c.nodes, n)
	return n
}

func (n *node) addr() string            { return n.ip + ":" + strconv.Itoa(n.port) }
func (n *node) path(name string) string { return filepath.Join(n.dir, name) }
func (n *node) running() bool           { return n.process != nil && !n.process.HasEnded() }

// launch starts the process without waiting for it.
func (n *node) launch() {
	if n.process == nil {
		n.process = proc.Prepare(n.c.t)
	}
	n.process.Argv = slices.Concat([]string{n.binary, "--port", strconv.Itoa(n.port), "--bind", n.ip, "--bind-source-addr", n.ip,
		"--protected-mode", "no", "--dir", n.dir, "--logfile", n.path("log"), "--save", "", "--repl-diskless-sync-delay", "0",
		"--cluster-enabled", "yes", "--cluster-node-timeout", strconv.FormatInt(n.c.nodeTimeout.Milliseconds(), 10)},
		n.c.directives, n.directives)
	n.process.Start()
}

func (n *node) start() *node {
	n.c.t.Helper()
	n.launch()
	n.c.await(n.addr()+" starts", func() bool {
		if !n.running() {
			n.c.fatalf("%s exited during startup", n.addr())
		}
		n.id = n.do("CLUSTER", "MYID")
		return n.do("PING") == "PONG" && (!strings.HasPrefix(n.id, "-") || strings.Contains(n.id, "disabled"))
	})
	return n
}

// send runs commands on a new connection. It returns a connection error as error replies.
func send(addr string, commands ...[]string) (replies []resp.Value) {
	conn, err := client.Dial(context.Background(), addr, client.Options{IOTimeout: patience})
	if err == nil {
		defer conn.Close()
		replies, err = conn.Pipeline(commands)
	}
	for len(replies) < len(commands) {
		replies = append(replies, resp.Value{Kind: resp.KindError, Str: fmt.Append(nil, "IOERR ", err)})
	}
	return replies
}

// text renders a reply. Errors begin with "-", and elements are separated by spaces.
func text(v resp.Value) string {
	if err := v.Err(); err != nil {
		return "-" + err.Error()
	}
	if len(v.Elems) == 0 {
		return v.Text()
	}
	var words []string
	for _, e := range v.Elems {
		words = append(words, text(e))
	}
	return strings.Join(words, " ")
}

func (n *node) do(argv ...string) string { return text(send(n.addr(), argv)[0]) }

// must runs a command that has to succeed. It retries only if the node asks for that.
func (n *node) must(argv ...string) (reply string) {
	n.c.t.Helper()
	name := strings.Join(argv[:min(len(argv), 4)], " ")
	n.c.await(n.addr()+" accepts "+name, func() bool {
		reply = n.do(argv...)
		return !strings.HasPrefix(reply, "-TRYAGAIN") && !strings.HasPrefix(reply, "-LOADING")
	})
	if strings.HasPrefix(reply, "-") {
		n.c.fatalf("%s on %s: %s\n%s", name, n.addr(), reply, n.c.describe())
	}
	return reply
}

// info returns a field of CLUSTER INFO or INFO.
func (n *node) info(name string) string {
	argv := []string{"INFO", "server", "clients", "replication", "persistence"}
	if strings.HasPrefix(name, "cluster_") || strings.HasPrefix(name, "in_sync") {
		argv = []string{"CLUSTER", "INFO"}
	}
	_, rest, _ := strings.Cut("\n"+n.do(argv...), "\n"+name+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// view returns the line for other in n's CLUSTER NODES, or an empty one.
func (n *node) view(other *node) *manage.Node {
	nodes, _ := manage.ParseNodes(n.do("CLUSTER", "NODES"))
	return cmp.Or(manage.Find(nodes, other.id), &manage.Node{})
}

func (n *node) replicates(primary *node) bool {
	return n.info("master_port") == strconv.Itoa(primary.port) && n.info("master_link_status") == "up"
}

// awaitReplicating waits until n's link to primary is up and all nodes know n's role.
func (n *node) awaitReplicating(primary *node) {
	n.c.t.Helper()
	n.c.await(n.addr()+" replicates "+primary.addr(), func() bool { return n.replicates(primary) })
	n.c.awaitAll("sees "+n.addr()+" as a replica", func(other *node) bool { return other.view(n).Primary == primary.id })
}

// awaitAOF waits until no AOF rewrite is pending. After a full sync, a Redis replica has no usable AOF and
// refuses to stop until it has rewritten it.
func (n *node) awaitAOF() {
	n.c.t.Helper()
	n.c.await(n.addr()+" has its AOF", func() bool {
		return n.info("aof_rewrite_scheduled")+n.info("aof_rewrite_in_progress") == "00"
	})
}

func (n *node) readFile(name string) string {
	content, err := os.ReadFile(n.path(name))
	require.NoError(n.c.t, err)
	return string(content)
}

func (n *node) writeFile(name, content string) {
	require.NoError(n.c.t, os.WriteFile(n.path(name), []byte(content), 0o644))
}
