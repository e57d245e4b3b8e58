package local

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/node"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// endpointOffset is the default distance from a node's client port to its cluster-endpoint-port.
const endpointOffset = 4000

// planEndpoints gives each node its own cluster-endpoint-port, by the rules of planConsoles. 0 disables it.
func planEndpoints(s Shape, directives []string) ([]int, error) {
	preferred := s.Port + endpointOffset
	conf, err := node.Load(append([]string{"--cluster-endpoint-port", strconv.Itoa(preferred)}, directives...), os.TempDir(), strings.NewReader(""))
	if err != nil || conf.Now().ClusterEndpointPort == 0 {
		return make([]int, s.Nodes), nil // the first node to start reports a bad directive
	}
	first := int(conf.Now().ClusterEndpointPort)
	ports, err := pickPorts("127.0.0.1", first, s.Nodes, first == preferred)
	if err != nil {
		return nil, session.Errorf("Choose another --cluster-endpoint-port after --, or 0 for no endpoint.", "the endpoint of node %d cannot listen: %v", s.Port+len(ports), err)
	}
	return ports, nil
}

// planReaders gives each node its own cluster-endpoint-reader-port, if the directives name the first one.
func planReaders(s Shape, directives []string, endpoints []int) ([]int, error) {
	conf, err := node.Load(directives, os.TempDir(), strings.NewReader(""))
	if err != nil || conf.Now().ClusterEndpointReaderPort == 0 {
		return make([]int, s.Nodes), nil // the first node to start reports a bad directive
	}
	ports, err := pickPorts("127.0.0.1", int(conf.Now().ClusterEndpointReaderPort), s.Nodes, false)
	overlaps := func(port int) bool {
		return slices.Contains(endpoints, port) || port >= s.Port && port < s.Port+s.Nodes
	}
	if i := slices.IndexFunc(ports, overlaps); i >= 0 {
		ports, err = ports[:i], fmt.Errorf("the cluster already uses port %d", ports[i])
	}
	if err != nil {
		return nil, session.Errorf("Choose another --cluster-endpoint-reader-port after --.", "the reader port of node %d cannot listen: %v", s.Port+len(ports), err)
	}
	return ports, nil
}

// pickPorts returns n free ports from first on. With flexible, a port that is taken is replaced by any free one. With an error, it
// returns the ports before the one that failed.
func pickPorts(host string, first, n int, flexible bool) (ports []int, err error) {
	for i := range n {
		l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(first+i)))
		if err != nil && flexible {
			l, err = net.Listen("tcp", net.JoinHostPort(host, "0"))
		}
		if err != nil {
			return ports, err
		}
		defer func() { _ = l.Close() }() // held until all ports are chosen, so that they differ
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}
