package api

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/glob"
)

const (
	profileTime    = time.Minute
	maxFilterBytes = 256
	maxPrefixBytes = 128
	// roomForMonitor is the free memory below which a node counts as full; see live.Source.
	roomForMonitor = 256 << 20
	// internalClient is the client that MONITOR shows for the replication stream on a replica, and for the parts of requests across
	// shards on a primary.
	internalClient = "?:0"
)

var errLongFilter = statusError{http.StatusBadRequest, "A filter cannot be longer than 256 bytes."}

type profileRequest struct {
	Nodes    []string `json:"nodes"`    // ids
	Commands string   `json:"commands"` // names, separated by spaces or commas
	Match    string   `json:"match"`    // a pattern for keys
	Client   string   `json:"client"`   // a name, or a part of an address
	Depth    int      `json:"depth"`    // the segments of a key that form its prefix

	Primaries bool `json:"primaries"` // each node stands for the primary of its shard, also after a failover
}

// profiler filters and counts the lines of MONITOR. It is immutable.
type profiler struct {
	profileRequest
	s        *server
	commands []string
	named    map[string]bool // the addresses of the clients whose name is Client
}

func (s *server) planProfile(ctx context.Context, user credentials, in profileRequest) (sources []live.Source, _ error) {
	if max(len(in.Commands), len(in.Match), len(in.Client)) > maxFilterBytes {
		return nil, errLongFilter
	}
	members := slices.DeleteFunc(s.members(), func(m member) bool { return !slices.Contains(in.Nodes, m.ID) })
	if len(members) == 0 || len(members) > maxLiveConns {
		return nil, statusError{http.StatusBadRequest, "Select between 1 and 24 nodes."}
	}
	p := &profiler{profileRequest: in, s: s, commands: strings.Fields(strings.ToUpper(strings.ReplaceAll(in.Commands, ",", " ")))}
	if in.Client != "" {
		p.named = s.clientsNamed(ctx, user, members, in.Client)
	}
	free := gather(ctx, s, user, members, freeMemory)
	for i, m := range members {
		source := p.source(user, m)
		source.Full = free[i].Data == nil || *free[i].Data < roomForMonitor
		sources = append(sources, source)
	}
	return sources, nil
}

// source follows a node or, with Primaries, whichever node is the primary of its shard.
func (p *profiler) source(user credentials, m member) live.Source {
	current := m // owned by the source's goroutine
	matches := func(other member) bool { return other.ID == m.ID }
	source := live.Source{
		Name: "Node " + m.Addr, Command: []string{"MONITOR"},
		Handle: func(feed *live.Feed, _ string, parts []live.Part) { p.handle(feed, current, parts) },
		Dial: func(ctx context.Context) (_ net.Conn, _ string, err error) {
			current, err = p.s.firstMember(matches)
			if err != nil {
				return nil, "", err
			}
			conn, err := p.s.dialMember(ctx, user, &p.s.limiter, current)
			return conn, current.Addr, err
		},
	}
	if p.Primaries && m.node != nil {
		source.Name, matches = "The shard of "+m.Addr, m.isLedBy
		source.Check = func() error {
			if !p.s.isClusterPrimary(current) {
				return errors.New("its primary has changed")
			}
			return nil
		}
	}
	return source
}

// freeMemory returns the distance to maxmemory.
func freeMemory(c *conn, _ member) (int64, error) {
	reply, err := c.do("INFO", "memory")
	info := resp.ParseInfo(reply.Text())
	if number(info["maxmemory"]) == 0 {
		return math.MaxInt64, err
	}
	return number(info["maxmemory"]) - number(info["used_memory"]) + number(info["mem_not_counted_for_evict"]), err
}

// clientsNamed returns no address for a node on which the user may not list clients.
func (s *server) clientsNamed(ctx context.Context, user credentials, members []member, name string) map[string]bool {
	addrs := map[string]bool{}
	for _, r := range gather(ctx, s, user, members, func(c *conn, _ member) (resp.Value, error) { return c.do("CLIENT", "LIST") }) {
		if r.Data == nil {
			continue
		}
		for line := range strings.Lines(r.Data.Text()) {
			if f := parseFields(line, " ", "="); f["name"] == name {
				addrs[f["addr"]] = true
			}
		}
	}
	return addrs
}

// isClusterPrimary uses the current topology, because a failover can change the role while the profiler runs.
func (s *server) isClusterPrimary(m member) bool {
	if m.node == nil {
		return false
	}
	v := s.view()
	i, found := v.Find(m.node.ID)
	return found && v.Nodes[i].Role != topology.RoleReplica
}

func (p *profiler) handle(feed *live.Feed, m member, parts []live.Part) {
	call, ok := live.ParseCall(parts)
	if !ok || p.s.own.has(call.Client) {
		return
	}
	isPart := call.Client == internalClient
	if isPart {
		call.Client = ""
	}
	if isPart && !p.s.isClusterPrimary(m) || !strings.Contains(call.Client, p.Client) && !p.named[call.Client] {
		return
	}
	name := strings.ToUpper(escape(call.Args[0].Data))
	if len(p.commands) > 0 && !slices.Contains(p.commands, name) {
		return
	}
	var prefixes []string
	for _, key := range p.keysOf(call) {
		if p.Match == "" || glob.Match(p.Match, key) {
			prefixes = append(prefixes, prefixOf(key, p.Depth))
		}
	}
	unmatched := p.Match != "" && prefixes == nil
	if unmatched && call.Omitted == 0 {
		return
	}
	if !unmatched {
		slices.Sort(prefixes)
		feed.Count(name, slices.Compact(prefixes))
	}
	// A call with omitted arguments has more others than fit on the line.
	text := joinWords(len(call.Args)+call.Omitted, func(i int) string { return abbreviatePart(call.Args[i]) })
	feed.Add(live.Line{At: call.Ms, Node: m.Addr, From: call.Client, Kind: call.DB, Text: text, Part: isPart, Unchecked: unmatched})
}

// keysOf takes the first argument for the key of a call that the command table does not accept.
func (p *profiler) keysOf(call live.Call) [][]byte {
	args := make([][]byte, len(call.Args))
	for i, arg := range call.Args {
		args[i] = arg.Data
	}
	if p.s.Describe != nil {
		if call, err := p.s.Describe(args); err == nil {
			return call.Keys
		}
	}
	return args[1:min(len(args), 2)]
}

// The rules for a key's segments. segmentEnd in web/tree.js applies the same ones in the browser.
var (
	versionPrefix = regexp.MustCompile(`^:\d+:`)                                // Django's, which is not a segment of its own
	nameBeforeID  = regexp.MustCompile(`^(\D+?[-_./])(?:[a-f]{8}|[a-zA-Z]*\d)`) // as in celery-task-meta-5f0c…
)

// prefixOf returns a pattern for the first depth segments of a key. A segment ends with a colon. In a key without one, it ends before
// an ID; after a colon, that rule would split random tokens. A key without segments stands for itself.
func prefixOf(key []byte, depth int) string {
	key = key[:min(len(key), 2*maxPrefixBytes)]
	end := len(versionPrefix.Find(key))
	if bytes.IndexByte(key[end:], ':') < 0 {
		if match := nameBeforeID.FindSubmatch(key[end:]); match != nil {
			end += len(match[1])
		}
	}
	for range max(depth, 1) {
		colon := bytes.IndexByte(key[end:], ':')
		if colon < 0 {
			break
		}
		end += colon + 1
	}
	if end == 0 && len(key) <= maxPrefixBytes {
		return escape(key)
	}
	if end == 0 || end > maxPrefixBytes {
		end = maxPrefixBytes
	}
	return escape(key[:end]) + "*"
}
