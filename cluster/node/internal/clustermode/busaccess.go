package clustermode

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
)

// keyFileSuffix follows cluster-config-file in the name of the bus keyring.
const keyFileSuffix = ".keys"

// busGuard extends the node's passwords and protected mode to the bus. Over TLS, it also requires the secret.
type busGuard struct {
	host.Env
	agent *clusterAgent
	acl   *acl.List
	table *command.Table
}

// busGuard returns the guard of this node's bus. REQUIRES: Attach has set the table.
func (c *Mode) busGuard() busGuard {
	return busGuard{Env: c.Env, agent: c.agent, acl: c.ACL, table: c.table}
}

func (c *Mode) busFindings() []health.Finding { return c.busGuard().findings() }

func (g busGuard) access(v *config.Values) (*link.Access, error) {
	path := v.Path(v.ClusterConfigFile) + keyFileSuffix
	keys, err := loadKeyring(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster bus keys in %s (remove the file to rejoin by password): %w", path, err)
	}
	failing := false // owned by the goroutine that calls Save
	save := func(encoded []byte) error {
		err := config.ReplaceFile(path, string(encoded))
		if err != nil && !failing {
			g.Log.Warn("Cannot save the cluster bus keys, will retry: {error}", zap.Error(err))
		}
		failing = err != nil
		return err
	}
	return &link.Access{Policy: g.policy, Members: g.members, Keys: keys, Save: save}, nil
}

func loadKeyring(path string) (*link.Keyring, error) {
	encoded, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(encoded) == 0:
		return link.NewKeyring()
	case err != nil:
		return nil, err
	}
	return link.ParseKeyring(encoded)
}

// passwords returns masterauth and the passwords of the users who may do everything, as a member can. Those whose plaintext this node
// has come first.
func (g busGuard) passwords(v *config.Values) []link.Password {
	var all []link.Password
	if v.MasterAuth != "" {
		all = append(all, link.NewPassword(v.MasterAuth))
	}
	var hashes []link.Password
	for _, u := range append([]*acl.User{g.acl.Default().User()}, g.acl.Users()...) {
		if !u.Enabled || !u.MayAll() {
			continue
		}
		for _, digits := range u.Passwords() {
			hash, _ := hex.DecodeString(digits)
			p := link.Password{Hash: [sha256.Size]byte(hash)}
			p.Text = u.Plaintext(p.Hash)
			if p.Text != "" {
				all = append(all, p)
			} else {
				hashes = append(hashes, p)
			}
		}
	}
	seen := map[[sha256.Size]byte]bool{}
	return slices.DeleteFunc(append(all, hashes...), func(p link.Password) bool {
		repeated := seen[p.Hash]
		seen[p.Hash] = true
		return repeated
	})
}

// policy closes the bus if it would give a peer more than the client port gives to an anonymous client.
func (g busGuard) policy() link.Policy {
	v, def, view := g.Config.Now(), g.acl.Default().User(), g.agent.View()
	p := link.Policy{Protected: v.ProtectedMode && def.NoPass, Passwords: g.passwords(v)}
	p.Newcomer = !slices.ContainsFunc(view.Nodes, func(n topology.Node) bool { return n.SlotCount > 0 || !n.Myself && !n.Handshake })
	meetNeedsPassword := !g.mayAddNodes(def) && slices.ContainsFunc(g.acl.Users(), func(u *acl.User) bool {
		return g.mayAddNodes(u) && len(u.Passwords()) > 0
	})
	needsPassword := !def.Open() || !def.MayAll() && len(p.Passwords) > 0 || meetNeedsPassword
	// With tls-cluster, the bus checks the certificates itself.
	onlyClientsNeedCertificates := v.Port == 0 && v.TLSPort != 0 && v.TLSAuthClients == config.TLSAuthYes && !v.TLSCluster
	p.Required = v.ClusterBusAuth == config.BusAuthHMAC && (v.ClusterBusSecret != "" || needsPassword || onlyClientsNeedCertificates)
	return p
}

// findings warns if a new node with this node's configuration could not join.
func (g busGuard) findings() []health.Finding {
	p := g.policy()
	canProve := g.Config.Now().ClusterBusSecret != "" || len(p.Passwords) > 0 && p.Passwords[0].Text != ""
	if !p.Required || canProve {
		return nil
	}
	return []health.Finding{{
		Code: "bus-password-missing", Severity: health.Warning, ClusterWide: true,
		Summary: "a node has no bus password, or only hashes, so a new node with its configuration cannot join",
		Advice:  "Set the same masterauth on all nodes, in their configuration and with CONFIG SET.",
	}}
}

func (g busGuard) mayAddNodes(u *acl.User) bool {
	meet := g.table.Get("cluster|meet")
	return u.Enabled && (u.MayAll() || meet != nil && slices.ContainsFunc(u.Selectors(), func(s *acl.Selector) bool {
		return s.MayRun(meet.ID(), nil)
	}))
}

func (g busGuard) members() []link.Target {
	nodes := g.agent.View().Nodes
	members := make([]link.Target, 0, len(nodes))
	for i := range nodes {
		if m := &nodes[i]; !m.Myself && !m.Handshake {
			members = append(members, busTarget(core.Peer{ID: m.ID, IP: m.IP, Host: m.Host, CPort: m.CPort}))
		}
	}
	return members
}

// Probe implements agent.Transport.
func (w *wire) Probe(ctx context.Context, addr string) error { return w.net.Probe(ctx, addr) }
