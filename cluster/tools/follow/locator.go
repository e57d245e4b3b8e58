package follow

import (
	"net"
	"slices"
)

// Locator finds a shard's primary after a failover. The zero value knows no nodes. One goroutine owns it.
type Locator struct {
	History    string // the primary's last known replication id
	candidates []string
}

// AddCandidate records the address of a node that may become the primary.
func (l *Locator) AddCandidate(addr string) {
	if !slices.Contains(l.candidates, addr) {
		l.candidates = append(l.candidates, addr)
	}
}

// PrimaryOf returns the address of the primary in a replica's INFO.
func PrimaryOf(info map[string]string) string {
	return net.JoinHostPort(info["master_host"], info["master_port"])
}

// Locate returns the primary's address, or "" if no known node qualifies. probe returns a node's INFO replication.
//
// In a cluster, the primary is the one that ownsSlots. Otherwise ownsSlots is nil, and it is the one that continues History or that
// the previous primary now follows. An address that a replica reveals is probed by the next call.
func (l *Locator) Locate(previous string, probe func(addr string) (map[string]string, error), ownsSlots func(addr string) bool) string {
	successor := ""
	for _, addr := range append([]string{previous}, l.candidates...) {
		switch info, err := probe(addr); {
		case err != nil:
		case info["role"] != "master":
			l.AddCandidate(PrimaryOf(info))
			if addr == previous {
				successor = PrimaryOf(info)
			}
		case ownsSlots != nil:
			if ownsSlots(addr) {
				return addr
			}
		case addr == successor || info["master_replid"] == l.History || info["master_replid2"] == l.History:
			return addr
		}
	}
	return ""
}
