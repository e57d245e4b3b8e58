package session

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
)

// DefaultPort is the port of a URL that names none.
const DefaultPort = 6379

// minIDPrefix keeps a stray digit from selecting a node.
const minIDPrefix = 4

// Target is a node address together with the connection settings of its URL.
type Target struct {
	Addr           string // host:port
	User, Password string
	TLS            bool
}

// ParseTarget parses redis[s]://[[user:]password@]host[:port][/0]. It returns other text unchanged
// as the address. Its errors never quote the input, which may contain a password.
func ParseTarget(text string) (t Target, err error) {
	invalid := func(why string) (Target, error) {
		return Target{}, Errorf("The format is redis://[[user:]password@]host[:port], or rediss:// for TLS.", "invalid URL: %s", why)
	}
	scheme, rest, isURL := strings.Cut(text, "://")
	if !isURL {
		if strings.Contains(text, "@") {
			return invalid("the scheme is missing")
		}
		return Target{Addr: text}, nil
	}
	switch strings.ToLower(scheme) {
	case "redis", "valkey":
	case "rediss", "valkeys":
		t.TLS = true
	default:
		return invalid("unsupported scheme")
	}
	// Unlike net/url, redis-cli allows "/", "?" and "#" in a password, and reads a lone name as the password.
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		user, password, both := strings.Cut(rest[:at], ":")
		if !both {
			user, password = "", user
		}
		if t.User, err = url.PathUnescape(user); err == nil {
			t.Password, err = url.PathUnescape(password)
		}
		if err != nil {
			return invalid("a % in the user or password must be written as %25")
		}
		rest = rest[at+1:]
	}
	u, err := url.Parse("redis://" + rest)
	switch {
	case err != nil || u.Hostname() == "":
		return invalid("the host or port is malformed")
	case u.RawQuery != "" || u.Fragment != "":
		return invalid("parameters are not supported")
	case u.Path != "" && u.Path != "/" && u.Path != "/0":
		return invalid("the tools act on all databases, so the URL may name only database 0")
	}
	t.Addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(DefaultPort)))
	return t, nil
}

// FindNode returns the member that an operator named by address, URL, id or unique id prefix.
func FindNode(ctx context.Context, nodes []nodelist.Node, name string) (*nodelist.Node, error) {
	target, err := ParseTarget(name)
	if err != nil {
		return nil, err
	}
	name = target.Addr
	matches := func(n *nodelist.Node) bool { return strings.HasPrefix(n.ID, strings.ToLower(name)) }
	announces := func(n nodelist.Node) bool { return n.Name != "" && n.Name+":"+strconv.Itoa(n.Port) == name }
	switch {
	case manage.Find(nodes, name) != nil:
		matches = func(n *nodelist.Node) bool { return n.ID == name || n.Addr() == name }
	case strings.Contains(name, ":"):
		route, err := lookUp(ctx, name)
		if err != nil && slices.ContainsFunc(nodes, announces) { // the name of a dead member may no longer resolve
			matches = func(n *nodelist.Node) bool { return announces(*n) }
			break
		} else if err != nil {
			return nil, err
		}
		matches = func(n *nodelist.Node) bool {
			return slices.Contains(route.Addrs, net.JoinHostPort(n.Host, strconv.Itoa(n.Port)))
		}
	case len(name) < minIDPrefix:
		return nil, Errorf(ListAdvice, "%q is too short: an id prefix needs %d characters", name, minIDPrefix)
	}
	var found *nodelist.Node
	for i := range nodes {
		if n := &nodes[i]; matches(n) {
			if found != nil {
				return nil, Errorf("Use the full id.", "%q is ambiguous: it matches %s (%s) and %s (%s)", name, found.ID, found.Addr(), n.ID, n.Addr())
			}
			found = n
		}
	}
	if found == nil {
		return nil, Errorf(ListAdvice, "no node of this cluster has the id or address %q", name)
	}
	return found, nil
}

// FindPrimary is FindNode for an argument that must name a primary.
func FindPrimary(ctx context.Context, nodes []nodelist.Node, name string) (*nodelist.Node, error) {
	n, err := FindNode(ctx, nodes, name)
	if err == nil && n.Replica() {
		return nil, Errorf(ListAdvice, "%s is not a primary", n.Addr())
	}
	return n, err
}
