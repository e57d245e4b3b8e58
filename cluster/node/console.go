package node

import (
	"errors"
	"net"
	"strconv"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// openConsole serves http-port.
func (n *node) openConsole(v *config.Values, p clustermode.Parts) error {
	if v.HTTPPort == 0 {
		return nil
	}
	from := console.Sources{Metrics: n.metricsText(p), Value: n.stats.Value, Live: n.notLive, Ready: n.notReady, View: p.View}
	var err error
	n.console, err = n.serveHTTP(v, from)
	return err
}

// openConsole serves http-port.
func (s *sentinelNode) openConsole(v *config.Values) (err error) {
	if v.HTTPPort != 0 {
		from := console.Sources{Metrics: s.exportMetrics(s.stallReason, s.stallReason, nil), Value: s.stats.Value, Live: s.stallReason, Ready: s.stallReason}
		s.console, err = s.serveHTTP(v, from)
	}
	return err
}

func (f *front) serveHTTP(v *config.Values, from console.Sources) (*console.Console, error) {
	from.Backend = console.Backend{Settings: f.consoleSettings, Users: f.acl, Describe: f.describeCall, Permission: f.callPermission, Health: f.healthReport}
	if f.audit != nil {
		from.Backend.Audit = f.audit
	}
	scheme := "http"
	if v.HTTPTLS {
		if f.tls.Dial() == nil {
			return nil, errors.New("http-tls requires TLS: set tls-port and its certificates")
		}
		scheme, from.TLS = "https", f.tls.Clients()
	}
	addr := net.JoinHostPort(v.HTTPBind, strconv.FormatInt(v.HTTPPort, 10))
	c, err := console.Start(addr, from, func(err error) { f.log.Warn("The HTTP server stopped: {error}", zap.Error(err)) })
	if err == nil {
		f.log.Info("Serving metrics, health checks and the console at {url}", zap.String("url", scheme+"://"+addr))
	}
	return c, err
}
