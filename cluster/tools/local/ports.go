package local

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	busOffset = 10000 // from a client port to its bus port
	maxPort   = 65535
)

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// checkPorts verifies that all client and bus ports are free.
func checkPorts(s Shape) error {
	if s.Port < 1 || s.Nodes-1 > maxPort-busOffset-s.Port {
		return session.Errorf("Choose a lower --port.", "ports %d to %d or their bus ports are out of range", s.Port, s.Port+s.Nodes-1)
	}
	for _, offset := range []int{0, busOffset} {
		for port := s.Port; port < s.Port+s.Nodes; port++ {
			l, err := net.Listen("tcp", loopback(port+offset))
			if err == nil {
				_ = l.Close()
				continue
			}
			name := fmt.Sprintf("port %d", port)
			if offset > 0 {
				name = fmt.Sprintf("bus port %d (for client port %d)", port+offset, port)
			}
			if !errors.Is(err, syscall.EADDRINUSE) {
				return session.Errorf("Choose other ports with --port.", "%s cannot be used: %v", name, err)
			}
			by := ""
			if owner := portOwner(port + offset); owner != "" {
				by = " by " + owner
			}
			return session.Errorf(fmt.Sprintf("Stop that program, or choose other ports, for example --port %d.", s.Port+100), "%s is taken%s", name, by)
		}
	}
	return nil
}
