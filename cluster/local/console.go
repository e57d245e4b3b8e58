package local

import (
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/cluster/node"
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
	for i := range consoles {
		l, err := net.Listen("tcp", net.JoinHostPort(v.HTTPBind, strconv.Itoa(first+i)))
		if err != nil && first == preferred {
			l, err = net.Listen("tcp", net.JoinHostPort(v.HTTPBind, "0"))
		}
		if err != nil {
			return nil, admin.Errorf("Choose another --http-port after --, or 0 for no console.", "the console of node %d cannot listen: %v", s.Port+i, err)
		}
		defer func() { _ = l.Close() }() // held until all ports are chosen, so that they differ
		port := l.Addr().(*net.TCPAddr).Port
		consoles[i] = console{port, scheme + net.JoinHostPort(host, strconv.Itoa(port))}
	}
	return consoles, nil
}
