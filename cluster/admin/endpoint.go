package admin

import (
	"context"
	"net"
	"strconv"
	"strings"
)

// leaveEndpoint points r at its node's ordinary port if r is connected to a cluster endpoint, which hides the cluster. Behind a
// proxy, that port may belong to another service that must not get the password, so the error names the node's address instead.
func (r *remote) leaveEndpoint(ctx context.Context) error {
	info, _ := r.info(ctx, "INFO", "server", "shared_state")
	if info["shared_state_version"] == "" { // only cluster nodes have this field
		return nil
	}
	port := int(vitals(info).number("tcp_port"))
	if r.opts.TLS != nil {
		if tlsPort, _ := strconv.Atoi(r.setting(ctx, "tls-port")); tlsPort > 0 {
			port = tlsPort
		}
	}
	reply, _ := r.call(ctx, queryTimeout, "CLIENT", "INFO")
	_, local, _ := strings.Cut(reply.Text(), " laddr=")
	if local, _, _ = strings.Cut(local, " "); local == r.endpoint() {
		r.disconnect()
		r.port = port
		r.addr = r.endpoint()
		return nil
	}
	host, _, err := net.SplitHostPort(local)
	if err != nil {
		host = "HOST"
	}
	return Errorf("Name a node's ordinary port, such as "+net.JoinHostPort(host, strconv.Itoa(port))+", from a machine that reaches every node.",
		"%s is a cluster endpoint, but this command needs the nodes behind it", r.addr)
}
