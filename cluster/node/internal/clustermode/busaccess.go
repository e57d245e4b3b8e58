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
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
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

// policy admits peers that know masterauth or the password of a user who may add nodes.
func (g busGuard) policy() link.Policy {
	v, def := g.Config.Now(), g.acl.Default().User()
	p := link.Policy{Protected: v.ProtectedMode && def.NoPass}
	add := func(hash [sha256.Size]byte) {
		if !slices.Contains(p.Passwords, hash) {
			p.Passwords = append(p.Passwords, hash)
		}
	}
	if v.MasterAuth != "" {
		add(sha256.Sum256([]byte(v.MasterAuth)))
	}
	for _, u := range append([]*acl.User{def}, g.acl.Users()...) {
		if !g.mayAddNodes(u) {
			continue
		}
		for _, text := range u.Passwords() {
			if hash, err := hex.DecodeString(text); err == nil {
				add([sha256.Size]byte(hash))
			}
		}
	}
	needsPassword := !def.Open() || !g.mayAddNodes(def) && len(p.Passwords) > 0
	// With tls-cluster, the bus checks the certificates itself.
	onlyClientsNeedCertificates := v.Port == 0 && v.TLSPort != 0 && v.TLSAuthClients == config.TLSAuthYes && !v.TLSCluster
	p.Required = v.ClusterBusAuth == config.BusAuthHMAC && (v.ClusterBusSecret != "" || needsPassword || onlyClientsNeedCertificates)
	return p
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
