package seeds

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/topology"
)

const (
	fieldName     = "cluster_name"
	fieldSeeds    = "cluster_formation_seeds"
	fieldHostname = "cluster_formation_hostname"
)

// Affiliation is the part of a node's configuration that says which cluster it is meant for. An address does not, because a
// node of another cluster may have received it.
type Affiliation struct {
	Name, Hostname string
	Seeds          []Entry
}

// Fields renders a for CLUSTER INFO.
func (a Affiliation) Fields() (fields []topology.Field) {
	if a.Name != "" {
		fields = append(fields, topology.Field{Name: fieldName, Value: a.Name})
	}
	if len(a.Seeds) == 0 {
		return fields
	}
	var entries []string
	for _, e := range a.Seeds {
		entries = append(entries, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
	}
	return append(fields, topology.Field{Name: fieldSeeds, Value: strings.Join(entries, " ")}, topology.Field{Name: fieldHostname, Value: a.Hostname})
}

func parseAffiliation(info map[string]string) Affiliation {
	a := Affiliation{Name: info[fieldName], Hostname: info[fieldHostname]}
	for entry := range strings.FieldsSeq(info[fieldSeeds]) {
		host, port, _ := net.SplitHostPort(entry) // a malformed entry matches no seed
		number, _ := strconv.ParseUint(port, 10, 16)
		a.Seeds = append(a.Seeds, Entry{host, uint16(number)})
	}
	return a
}

var errUnrelated = errors.New("its cluster-seeds are unrelated to this node's; if it is the right node, give all nodes the same cluster-name")

// check returns an error if the node at seed is meant for another cluster. member is true if this node has joined its own.
func (a Affiliation) check(seed *formation.Seed, theirs Affiliation, member bool) error {
	shared := func(e Entry) bool { return slices.Contains(a.Seeds, e) }
	// direct is true for an entry that names the other node itself, rather than a group of nodes.
	direct := func(e Entry) bool {
		return e.Port == seed.Port && slices.Contains([]string{seed.Host, theirs.Hostname, "localhost", "127.0.0.1", "::1"}, e.Host)
	}
	switch {
	case theirs.Name == "" && theirs.Seeds == nil: // the cluster bus decides
	case theirs.Name != a.Name:
		return fmt.Errorf("its cluster-name is %q, but this node's is %q", theirs.Name, a.Name)
	case a.Name != "":
	case member: // a node with other seeds needs no invitation: it joins by itself if they lead here
		if slices.ContainsFunc(theirs.Seeds, func(e Entry) bool { return !shared(e) && !direct(e) }) {
			return errUnrelated
		}
	case !slices.ContainsFunc(theirs.Seeds, shared) && !slices.ContainsFunc(a.Seeds, direct):
		return errUnrelated
	}
	return nil
}
