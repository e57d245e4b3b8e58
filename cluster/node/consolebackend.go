package node

import (
	"os"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

func (f *front) consoleSettings() console.Settings {
	v := f.cfg.Now()
	tlsOnly := tcpPort(v) == 0 && tlsPort(v) != 0
	s := console.Settings{
		Network: "tcp", Addr: clientAddr(v), SelfTLS: tlsOnly, PreferTLS: host.PeerConfig(v).UsesTLS(peers.Member), TLS: f.tls.Dial(),
		SourceAddr: v.BindSourceAddr, CertRequired: tlsOnly && v.TLSAuthClients == config.TLSAuthYes,
		Hosts:     append(strings.Fields(v.HTTPAllowedHosts), v.HTTPBind, v.ClusterAnnounceHostname),
		MinCopies: f.requiredCopies(), Sentinel: f.modeName == "sentinel", Writes: v.HTTPConsoleWrites,
	}
	if name, err := os.Hostname(); err == nil {
		s.Hosts = append(s.Hosts, name)
	}
	if tcpPort(v) == 0 && tlsPort(v) == 0 {
		s.Network = "unix"
	}
	return s
}

// describeCall looks up a call of the console's command line.
func (f *front) describeCall(argv [][]byte) (console.Command, error) {
	c, refusal := f.table.Find(argv)
	if refusal != "" {
		return console.Command{}, refusal
	}
	call := console.Command{
		Name: c.LowerName(), ReadOnly: c.Flags&command.ReadOnly != 0, Dangerous: c.Categories()&command.CatDangerous != 0,
		Protected: c.Flags&command.Protected != 0, Dist: c.Dist,
	}
	if call.Name == "config|set" {
		for _, d := range f.cfg.Describe() {
			for i := 2; d.Protected && i < len(argv); i += 2 {
				call.Protected = call.Protected || strings.EqualFold(string(argv[i]), d.Name)
			}
		}
	}
	refs, _ := c.KeysOf(argv, nil, true) // the node that runs the call reports bad arguments
	for _, ref := range refs {
		call.Keys = append(call.Keys, argv[ref.Index])
	}
	return call, nil
}

// callPermission checks a call against a user's ACL rules, without running it or writing to ACL LOG.
func (f *front) callPermission(user *acl.User, db int, argv [][]byte) acl.Reason {
	c, refusal := f.table.Find(argv)
	if refusal != "" {
		return acl.DeniedCommand
	}
	why, _ := c.PermissionIn(command.Selection{DB: db, Databases: int(f.cfg.Now().Databases)}, user, argv, new([]command.KeyRef))
	return why
}

// updateTimeline runs on the agent's loop.
func (n *node) updateTimeline(events []core.Event) {
	if n.console == nil {
		return
	}
	n.console.Observe(events, time.Duration(n.cfg.Now().ClusterNodeTimeout)*time.Millisecond)
}
