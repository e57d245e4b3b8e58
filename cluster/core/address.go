package core

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file finds nodes whose addresses changed while they were down. While no quorum answers, this node dials the
// addresses of silent peers and accepts any cluster member there. An operator can also edit an address in the state
// file.

// tickSearch turns the search for moved nodes on while no quorum answers.
func (m *Machine) tickSearch() {
	m.expireSearches()
	search := m.formed() && m.now-m.listeningSince > 2*m.retryEvery() && !m.live.quorumResponsive()
	if search != m.searching {
		m.searching, m.peersDirt = search, true
	}
}

// searchPeers dials the addresses of silent peers without expecting a particular id, because
// nodes may have restarted with each other's addresses. It adds the addresses of AdminSearch.
func (m *Machine) searchPeers(peers []Peer) (out []Peer) {
	for _, p := range peers {
		if m.searching && p.IP != "" && !m.live.responsive(p.ID) && !m.members.find(p.ID).linked &&
			!slices.ContainsFunc(m.meets, func(x meet) bool { return x.ip == p.IP && x.cport == p.CPort }) {
			out = append(out, Peer{IP: p.IP, CPort: p.CPort, MembersOnly: true})
		}
	}
	for _, s := range m.searched {
		if p := (Peer{IP: s.ip, CPort: s.cport, MembersOnly: true}); !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	return out
}

// formatAddress renders a row's address for the state file, where operators may edit it.
func formatAddress(r *bus.Row) string {
	if r.IP == "" || topology.Word(r.IP) != r.IP {
		return "" // the encoded row keeps what a line of text cannot
	}
	return fmt.Sprintf("%s:%d@%d", r.IP, r.Port, r.CPort)
}

// overrideAddress applies an address record that ValidateState has accepted. An edited row gets a
// lower version, so that gossip corrects a wrong edit.
func overrideAddress(r *bus.Row, text string) {
	if text != formatAddress(r) && parseAddress(text, r) == nil && r.Ver > 1 {
		r.Ver--
	}
}

// parseAddress is the inverse of formatAddress. It leaves r unchanged on an error.
func parseAddress(text string, r *bus.Row) error {
	addr, busPort, _ := strings.Cut(text, "@")
	colon := strings.LastIndexByte(addr, ':')
	port, errPort := strconv.ParseUint(addr[colon+1:], 10, 16)
	cport, errBus := strconv.ParseUint(busPort, 10, 16)
	if colon < 1 || errPort != nil || errBus != nil {
		return fmt.Errorf("%q is not an address of the form ip:port@bus-port", text)
	}
	r.IP, r.Port, r.CPort = addr[:colon], uint16(port), uint16(cport)
	return nil
}
