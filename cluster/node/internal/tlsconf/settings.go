package tlsconf

import "github.com/sextantdb/sextant/cluster/node/internal/config"

// Settings are the directives that a Provider uses. The zero value disables TLS.
type Settings struct {
	enabled      bool
	peersUseCA   bool // replication or the bus verifies its peers
	cluster, bus bool // the node is in cluster mode; its bus uses TLS

	certFile, keyFile, keyPass                   string
	clientCertFile, clientKeyFile, clientKeyPass string
	caFile, caDir                                string

	protocols, ciphers string
	sessionCaching     bool
	authClients        config.TLSAuthClients
	userField          config.CertUserField
	reloadSeconds      int64
}

// SettingsOf selects the TLS settings from v.
func SettingsOf(v *config.Values) Settings {
	if v.TLSPort == 0 && v.ClusterEndpointTLSPort == 0 && v.ClusterEndpointReaderTLSPort == 0 && !v.TLSReplication && !v.TLSCluster && !BusEnabled(v) {
		return Settings{}
	}
	return Settings{
		enabled: true, peersUseCA: v.TLSReplication || BusEnabled(v), cluster: v.ClusterEnabled, bus: BusEnabled(v),
		certFile: v.TLSCertFile, keyFile: v.TLSKeyFile, keyPass: v.TLSKeyFilePass,
		clientCertFile: v.TLSClientCertFile, clientKeyFile: v.TLSClientKeyFile, clientKeyPass: v.TLSClientKeyFilePass,
		caFile: v.TLSCACertFile, caDir: v.TLSCACertDir,
		protocols: v.TLSProtocols, ciphers: v.TLSCiphers, sessionCaching: v.TLSSessionCaching,
		authClients: v.TLSAuthClients, userField: v.TLSAuthClientsUser, reloadSeconds: v.TLSAutoReloadInterval,
	}
}

// resolve makes the file names absolute. SettingsOf leaves them relative, so that a change of dir does not reload them.
func (s Settings) resolve(path func(string) string) *Settings {
	for _, name := range []*string{&s.certFile, &s.keyFile, &s.clientCertFile, &s.clientKeyFile, &s.caFile, &s.caDir} {
		if *name != "" {
			*name = path(*name)
		}
	}
	return &s
}

// BusEnabled reports whether the cluster bus uses TLS.
func BusEnabled(v *config.Values) bool {
	return v.ClusterEnabled && (v.TLSCluster || v.ClusterBusAuth == config.BusAuthTLS)
}
