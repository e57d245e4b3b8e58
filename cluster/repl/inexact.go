package repl

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/peers"
	"github.com/sextantdb/sextant/resp"
	respclient "github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// inexactTypes are the data types that can differ between Redis or Valkey and a Sextant replica although no command fails.
var inexactTypes = [...]struct {
	typ    value.Type
	prefix string // of the commands that create such a value
	reason string
	except string // the prefix of the primary's versions that are not affected
}{
	{value.VectorSet, "VADD", "Redis does not replicate a VADD that replaces an element", ""},
	{value.JSON, "JSON.", "this replica runs JSON commands as Redis 8.8 does, which can select other elements and round numbers", "8.8."},
	{value.Bloom, "BF.", "this replica creates filters without the primary's bf-* settings", ""},
	{value.Cuckoo, "CF.", "this replica creates filters without the primary's cf-* settings", ""},
	{value.TopK, "TOPK.", "their counters decay at random", ""},
	{value.TDigest, "TDIGEST.", "Redis also merges their centroids during reads", ""},
}

// inexactState records, for each of inexactTypes, whether a link has received it and whether it has warned of it.
type inexactState [len(inexactTypes)]struct{ seen, warned atomic.Bool }

// identifyRetry is the delay between attempts to identify a primary that accepts no connection.
const identifyRetry = 5 * time.Second

func (s *inexactState) String() string {
	var names []string
	for i := range s {
		if s[i].warned.Load() {
			names = append(names, inexactTypes[i].typ.String())
		}
	}
	return strings.Join(names, ",")
}

// noteType is called for each key of a full sync.
func (l *link) noteType(t value.Type) {
	for i := range inexactTypes {
		if inexactTypes[i].typ == t && !l.e.deps.ClusterMode && !l.inexact[i].seen.Swap(true) {
			go l.warnIfInexact(i)
		}
	}
}

// noteCommand is called for each command of the stream.
func (l *link) noteCommand(name []byte) {
	if l.e.deps.ClusterMode { // the primary is Sextant
		return
	}
	for i := range inexactTypes {
		if prefix := inexactTypes[i].prefix; len(name) >= len(prefix) && is(name[:len(prefix)], prefix) {
			l.noteType(inexactTypes[i].typ)
		}
	}
}

// warnIfInexact identifies the primary, and warns if inexactTypes[i] applies to it. It ends with the link at the latest.
func (l *link) warnIfInexact(i int) {
	hello, err := l.hello()
	for ; err != nil; hello, err = l.hello() {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(identifyRetry):
		}
	}
	t, version := &inexactTypes[i], fieldOf(hello, "version").Text()
	// Sextant claims a version of Redis that had no vector sets.
	sextant := version == rdb.ClaimedVersion && slices.ContainsFunc(fieldOf(hello, "modules").Elems, func(module resp.Value) bool {
		return fieldOf(module, "name").Text() == "vectorset"
	})
	if sextant || t.except != "" && strings.HasPrefix(version, t.except) {
		return
	}
	l.e.warn(EvLink, "Keys of type %s may differ from the primary's: %s. Use sextant cluster import for an exact copy.", t.typ, t.reason)
	l.inexact[i].warned.Store(true)
}

// hello returns the primary's reply to HELLO, which every user may run, from a connection of its own.
func (l *link) hello() (resp.Value, error) {
	o := l.e.opts.Load()
	ctx, cancel := context.WithTimeout(l.ctx, o.Timeout)
	defer cancel()
	conn, err := l.e.dial(ctx, l.host, l.port)
	if err != nil {
		return resp.Value{}, err
	}
	defer conn.Close()
	c := respclient.New(conn, respclient.Options{})
	if o.MasterAuth != "" {
		if err := peers.Login(ctx, c, peers.Credentials{User: o.MasterUser, Password: o.MasterAuth}); err != nil {
			return resp.Value{}, err
		}
	}
	return c.DoContext(ctx, "HELLO", "2")
}

// fieldOf returns a value from an array of names and values.
func fieldOf(pairs resp.Value, name string) resp.Value {
	for i := 0; i+1 < len(pairs.Elems); i += 2 {
		if pairs.Elems[i].Text() == name {
			return pairs.Elems[i+1]
		}
	}
	return resp.Value{}
}
