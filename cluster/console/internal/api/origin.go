package api

import (
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

func hostname(hostport string) string { return strings.ToLower((&url.URL{Host: hostport}).Hostname()) }

// checkOrigin refuses requests from the pages of other sites. The Host check defeats DNS rebinding,
// which needs a host name.
func checkOrigin(r *http.Request, allowed []string) error {
	host := hostname(r.Host)
	if host != "localhost" && net.ParseIP(host) == nil && !slices.ContainsFunc(allowed, func(a string) bool { return hostname(a) == host }) {
		return statusError{http.StatusForbidden, "This host name is not listed in http-allowed-hosts. Add it there, or use the node's IP address."}
	}
	if new(http.CrossOriginProtection).Check(r) != nil {
		return statusError{http.StatusForbidden, "Cross-origin requests are not allowed."}
	}
	return nil
}

// isLocal reports whether a request comes from this machine and shows no sign of a proxy.
func isLocal(r *http.Request) bool {
	host := hostname(r.Host)
	return net.ParseIP(hostname(r.RemoteAddr)).IsLoopback() && (host == "localhost" || net.ParseIP(host).IsLoopback()) &&
		r.Header.Get("Forwarded")+r.Header.Get("X-Forwarded-For")+r.Header.Get("X-Real-IP") == ""
}
