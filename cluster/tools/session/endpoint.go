package session

import (
	"context"
	"net"
	"strconv"
	"strings"
)

// LeaveEndpoint points r at its node's ordinary port if r is connected to a cluster endpoint, which hides the cluster. Behind a
// proxy, that port may belong to another service that must not get the password, so the error names the node's address instead.
func (r *Remote) LeaveEndpoint(ctx context.Context) error {
	info, _ := r.Info(ctx, "INFO", "server", "shared_state")
	if info["shared_state_version"] == "" { // only cluster nodes have this field
		return nil
	}
	port := int(Vitals(info).Number("tcp_port"))
	if r.Opts.TLS != nil {
		if tlsPort, _ := strconv.Atoi(r.Setting(ctx, "tls-port")); tlsPort > 0 {
			port = tlsPort
		}
	}
	reply, _ := r.Call(ctx, QueryTimeout, "CLIENT", "INFO")
	_, local, _ := strings.Cut(reply.Text(), " laddr=")
	local, _, _ = strings.Cut(local, " ")
	if local == r.Endpoint() {
		r.Disconnect()
		r.Port = port
		r.Addr = r.Endpoint()
		return nil
	}
	host, _, err := net.SplitHostPort(local)
	if err != nil {
		host = "HOST"
	}
	return Errorf("Name a node's client port, such as "+net.JoinHostPort(host, strconv.Itoa(port))+", from a machine that reaches every node.",
		"%s is a cluster endpoint, but this command needs the nodes behind it", r.Addr)
}
