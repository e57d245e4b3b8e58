package local

import (
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// consoleOffset is the default distance from a node's client port to its http-port.
const consoleOffset = 5000

// console is a node's HTTP endpoint. The zero value disables it.
type console struct {
	port int
	url  string
}

// planConsoles gives each node its own http-port. An http-port directive names the first of a row,
// which must be free. A default port that is taken is replaced by any free one.
func planConsoles(s Shape, directives []string) ([]console, error) {
	consoles, preferred := make([]console, s.Nodes), s.Port+consoleOffset
	conf, err := node.Load(append([]string{"--http-port", strconv.Itoa(preferred)}, directives...), os.TempDir(), strings.NewReader(""))
	if err != nil || conf.Now().HTTPPort == 0 {
		return consoles, nil // the first node to start reports a bad directive
	}
	v := conf.Now()
	first, scheme, host := int(v.HTTPPort), "http://", v.HTTPBind
	if v.HTTPTLS {
		scheme = "https://"
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	ports, err := pickPorts(v.HTTPBind, first, s.Nodes, first == preferred)
	if err != nil {
		return nil, session.Errorf("Choose another --http-port after --, or 0 for no console.", "the console of node %d cannot listen: %v", s.Port+len(ports), err)
	}
	for i, port := range ports {
		consoles[i] = console{port, scheme + net.JoinHostPort(host, strconv.Itoa(port))}
	}
	return consoles, nil
}
