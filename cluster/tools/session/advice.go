package session

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/resp"
)

// Advice returns the operator's next step after the first command on a node has failed.
func Advice(o *Options, err error) string {
	if errors.Is(err, errDamaged) {
		return health.RepairAdvice + " Name another node to see the cluster."
	}
	switch ErrorCode(err) {
	case "NOAUTH":
		return "The node requires a password. Set REDISCLI_AUTH, or use --askpass or -a."
	case "WRONGPASS":
		return "Check the password (-a, --askpass, the URL or REDISCLI_AUTH) and --user."
	case "NOPERM":
		return "Grant the command to this ACL user, or log in as another with --user."
	case "DENIED":
		return "The node is in protected mode. Set a password on it, or run this command on its host."
	case "LOADING", "TRYAGAIN":
		return "Wait, then run the command again."
	case "BUSY":
		return "Wait for the script to end, or stop it with SCRIPT KILL or FUNCTION KILL."
	}
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, resp.ErrClusterDisabled):
		return "Name a node that runs with cluster-enabled yes."
	case errors.Is(err, resp.ErrMaxClients), errors.Is(err, resp.ErrMaxClientsBus):
		return "Close idle connections to the node, or raise maxclients."
	case errors.Is(err, syscall.ECONNREFUSED):
		return "Start the node, or correct the address."
	case op != nil && op.Op == "dial":
		return "Check the address, the network and any firewall."
	case errors.As(err, new(x509.HostnameError)):
		return "Use the name in the node's certificate, or give it with --sni. For a private CA, use --cacert."
	case untrusted(err):
		return "The node's certificate is not trusted. Check its validity, and name its CA with --cacert."
	case op != nil && op.Op == "remote error":
		return "The node rejected the TLS handshake. Pass a client certificate that it trusts with --cert and --key."
	case o.TLS != nil && ErrorCode(err) == "":
		return "Check that this is the node's tls-port, and whether it requires --cert and --key."
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "If this is a TLS port, add --tls or use a rediss:// URL."
	}
	return "Check that this is the client port of a cluster node, and that the node is not hung."
}

// untrusted reports whether the node's certificate has failed verification. client.Trust returns the errors of package x509 unwrapped.
func untrusted(err error) bool {
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(x509.UnknownAuthorityError)) ||
		errors.As(err, new(x509.CertificateInvalidError)) || errors.As(err, new(x509.SystemRootsError))
}

const ListAdvice = "sextant cluster status lists the nodes, their ids and their slots."
