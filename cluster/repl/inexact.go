package repl

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/resp"
	respclient "github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// inexactTypes are the data types that can differ between Redis or Valkey and a Sextant replica although no command fails.
var inexactTypes = [...]struct {
	typ    value.Type
	prefix string // of the commands that create such a value; "" if the value alone is no reason to warn
	reason string
}{
	{value.VectorSet, "VADD", "Redis does not replicate a VADD that replaces an element"},
	{value.JSON, "JSON.", "this replica can round numbers differently, and paths can select other elements unless the primary is Redis 8.8"},
	{value.Bloom, "BF.", "this replica creates filters without the primary's bf-* settings"},
	{value.Cuckoo, "CF.", "this replica creates filters without the primary's cf-* settings"},
	{value.TopK, "TOPK.", "their counters decay at random"},
	{value.TDigest, "TDIGEST.", "Redis also merges their centroids during reads"},
	{value.TimeSeries, "", "Redis replicates TS.INCRBY and TS.DECRBY without their time, and new series without its ts-* defaults"},
	{value.Suggestions, "FT.SUGADD", "Redis alters characters above U+FFFF, and before 8.10 it ignores a score of 0"},
}

// isUntimedIncrement recognizes the commands for which a replica uses its own clock.
func isUntimedIncrement(args [][]byte) bool {
	if !command.Is(args[0], "TS.INCRBY") && !command.Is(args[0], "TS.DECRBY") {
		return false
	}
	at := slices.IndexFunc(args, func(word []byte) bool { return command.Is(word, "TIMESTAMP") })
	return at < 0 || at+1 < len(args) && string(args[at+1]) == "*"
}

// inexactState is what a link knows about inexactTypes. It is safe for concurrent use.
type inexactState struct {
	types    [len(inexactTypes)]struct{ seen, warned atomic.Bool }
	pending  atomic.Int32 // running checks that may add a warning
	defaults defaultsCheck
	scan     sync.WaitGroup // the link awaits it, so that no scan outlives the store
}

// identifyRetry is the delay between attempts to identify a primary that accepts no connection.
const identifyRetry = 5 * time.Second

func (s *inexactState) String() string {
	var names []string
	if s.pending.Load() > 0 {
		names = append(names, "unknown")
	}
	for i := range s.types {
		if s.types[i].warned.Load() {
			names = append(names, inexactTypes[i].typ.String())
		}
	}
	return strings.Join(names, ",")
}

// noteType is called for each key of a full sync.
func (l *link) noteType(t value.Type) {
	if t != value.TimeSeries {
		l.noteInexact(t)
	}
}

func (l *link) noteInexact(t value.Type) {
	for i := range inexactTypes {
		if inexactTypes[i].typ == t && !l.e.deps.ClusterMode && !l.inexact.types[i].seen.Swap(true) {
			l.inexact.pending.Add(1)
			go l.warnIfInexact(i)
		}
	}
}

// noteCommand is called for each command of the stream.
func (l *link) noteCommand(args [][]byte) {
	if l.e.deps.ClusterMode { // the primary is Sextant
		return
	}
	startsWith := func(prefix string) bool {
		return prefix != "" && len(args[0]) >= len(prefix) && command.Is(args[0][:len(prefix)], prefix)
	}
	if isUntimedIncrement(args) {
		l.noteInexact(value.TimeSeries)
	}
	restored := ""
	if len(args) > 3 && startsWith("RESTORE") {
		restored = rdb.PayloadModule(args[3])
	}
	for i := range inexactTypes {
		if t := &inexactTypes[i]; startsWith(t.prefix) || restored != "" && restored == t.typ.String() {
			l.noteType(t.typ)
		}
	}
}

// noteResume is called for a partial sync. If the link starts with one, it has not seen the existing keys, so it scans them.
func (l *link) noteResume() {
	if l.e.deps.ClusterMode || l.e.deps.ScanTypes == nil || l.status().HasCopy() {
		return
	}
	l.inexact.pending.Add(1)
	l.inexact.scan.Go(func() {
		defer l.inexact.pending.Add(-1)
		if sextant, _ := l.primaryIsSextant(); !sextant {
			l.e.deps.ScanTypes(l.ctx, l.noteType)
		}
	})
}

// warnIfInexact warns of inexactTypes[i] unless the primary is known to be Sextant. It ends with the link at the latest.
func (l *link) warnIfInexact(i int) {
	t, warned := &inexactTypes[i], &l.inexact.types[i].warned
	sextant, err := l.primaryIsSextant()
	switch {
	case l.ctx.Err() != nil:
	case err != nil:
		l.e.warn(EvLink, "Cannot identify the primary: %v. Unless it is Sextant, keys of type %s may differ: %s.", err, t.typ, t.reason)
	case !sextant:
		l.e.warn(EvLink, "Keys of type %s may differ from the primary's: %s. Use sextant cluster import for an exact copy.", t.typ, t.reason)
	}
	warned.Store(!sextant)
	l.inexact.pending.Add(-1)
	for ; err != nil; sextant, err = l.primaryIsSextant() {
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(identifyRetry):
		}
	}
	warned.Store(!sextant)
}

// primaryIsSextant asks the primary on a separate connection, with commands that a replication user may run. The version in HELLO
// is configurable, so the sign is the reply to a capability that only Sextant knows. Releases before 0.5.0 lack that capability.
// They report a version of Redis that had no vector sets.
func (l *link) primaryIsSextant() (sextant bool, err error) {
	err = l.askPrimary(func(ctx context.Context, c *respclient.Client) (err error) {
		sextant, err = isSextant(ctx, c)
		return err
	})
	return sextant, err
}

// askPrimary runs ask on a separate connection that has logged in.
func (l *link) askPrimary(ask func(context.Context, *respclient.Client) error) error {
	o := l.e.opts.Load()
	conn, err := l.e.dial(l.ctx, l.host, l.port, o.Timeout)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(l.ctx, o.Timeout)
	defer cancel()
	defer conn.Close()
	c := respclient.New(conn, respclient.Options{})
	if login := l.credentials(o); login.Password != "" {
		if err := peers.Login(ctx, c, login); err != nil {
			return err
		}
	}
	return ask(ctx, c)
}

func isSextant(ctx context.Context, c *respclient.Client) (bool, error) {
	hello, err := c.DoContext(ctx, "HELLO", "2")
	isVectorSet := func(module resp.Value) bool { return fieldOf(module, "name").Text() == "vectorset" }
	if err != nil || !slices.ContainsFunc(fieldOf(hello, "modules").Elems, isVectorSet) {
		return false, err
	}
	if fieldOf(hello, "version").Text() == rdb.ClaimedVersion {
		return true, nil
	}
	reply, err := c.DoContext(ctx, "REPLCONF", "capa", roundsCapa)
	return err == nil && reply.Text() == roundsReply, err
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
