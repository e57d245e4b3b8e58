package node

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// dataDir is the data directory of an embedded node or cluster.
type dataDir struct {
	path      string // absolute
	temporary bool   // the data is discarded in the end
	owned     bool   // release removes it
}

func openDataDir(path string) (dataDir, error) {
	if path == "" {
		path, err := os.MkdirTemp("", "sextant-")
		return dataDir{path: path, temporary: true, owned: true}, err
	}
	path, err := filepath.Abs(path)
	return dataDir{path: path}, err
}

func (d dataDir) release() error {
	if !d.owned {
		return nil
	}
	return os.RemoveAll(d.path)
}

const (
	// autoPort marks a port that the configuration did not set.
	autoPort = -1
	// portAttempts bounds the retries when another socket takes a port between choosing and binding it.
	portAttempts = 5
	// portsFile records a cluster node's client and bus ports, so that its peers find it after a restart.
	portsFile = "embedded-ports"
)

// newEmbedded builds a node, choosing any ports that o leaves open.
func newEmbedded(o Options, dir dataDir, clustered bool) (*node, error) {
	if err := os.MkdirAll(dir.path, 0o700); err != nil {
		return nil, err
	}
	saved := filepath.Join(dir.path, portsFile)
	var ports [2]int64
	if text, err := os.ReadFile(saved); err == nil {
		_, _ = fmt.Sscan(string(text), &ports[0], &ports[1]) // new ports are chosen if it is damaged
	}
	for attempt := 1; ; attempt++ {
		cfg, err := embeddedConfig(o.Config, dir, clustered)
		if err == nil && (ports[1] == 0 || attempt > 1) {
			ports, err = freePorts()
		}
		if err != nil {
			return nil, err
		}
		cfg.Change(func(v *config.Values) {
			if v.Port == autoPort {
				v.Port = ports[0]
				if v.ClusterEnabled {
					v.ClusterPort = cmp.Or(v.ClusterPort, ports[1])
				}
			}
		})
		v := cfg.Now()
		log := logging.FromZap(cmp.Or(o.Logger, zap.NewNop()).With(zap.String("node", clientAddr(v))), v.LogLevel.String())
		n, err := newNode(cfg, log)
		if errors.Is(err, syscall.EADDRINUSE) && attempt < portAttempts {
			continue
		}
		if err == nil && v.ClusterEnabled {
			if err = config.ReplaceFile(saved, fmt.Sprintln(ports[0], ports[1])); err != nil {
				n.Stop()
			}
		}
		if err != nil {
			return nil, err
		}
		for _, w := range cfg.Warnings {
			log.Warning("%s", w)
		}
		return n, nil
	}
}

func embeddedConfig(text string, dir dataDir, clustered bool) (*config.Config, error) {
	cfg, err := config.Parse(text, dir.path, func(v *config.Values) {
		v.Bind, v.Port = []string{"127.0.0.1"}, autoPort
		if dir.temporary {
			v.Save, v.AppendOnly, v.Explicit.AppendOnly = nil, false, true
		}
		if clustered {
			v.ClusterEnabled, v.Databases = true, 1
		}
	})
	if err != nil {
		return nil, err
	}
	if v := cfg.Now(); v.Daemonize || v.Supervised != config.SupervisedNo || v.PIDFile != "" || v.LogFile != "" || v.SyslogEnabled {
		return nil, errors.New("an embedded node does not support daemonize, supervised, pidfile, logfile or syslog-enabled")
	}
	if cfg.Now().Dir != dir.path {
		return nil, errors.New("an embedded node takes its directory from Options.Dir, not from the dir directive")
	}
	cfg.Embedded = true
	cfg.Change(func(v *config.Values) {
		if v.UnixSocket != "" {
			v.UnixSocket = v.Path(v.UnixSocket)
		}
		if clustered {
			v.MasterAuth = cmp.Or(v.MasterAuth, v.RequirePass)
		}
	})
	return cfg, nil
}

// freePorts returns two distinct ports that were free a moment ago.
func freePorts() (ports [2]int64, err error) {
	for i := range ports {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			return ports, err
		}
		defer func() { _ = l.Close() }()
		ports[i] = int64(l.Addr().(*net.TCPAddr).Port)
	}
	return ports, nil
}

func clientAddr(v *config.Values) string {
	port := cmp.Or(tcpPort(v), tlsPort(v))
	if port == 0 {
		return v.UnixSocket
	}
	host := strings.TrimPrefix(v.Bind[0], "-")
	switch host {
	case "*", "0.0.0.0":
		host = "127.0.0.1"
	case "::*", "::":
		host = "::1"
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
