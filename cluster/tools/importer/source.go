package importer

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/follow"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// One read of keys from the source stays within both limits, unless a single value is larger.
const (
	fetchKeys  = 256
	fetchBytes = 4 << 20
)

// sourceShard is a shard of the source cluster, or a standalone primary with its replicas. One follower owns it.
type sourceShard struct {
	opts      *session.Options
	clustered bool
	slots     slot.Set
	databases []int // in use when the import was planned
	hasSeries bool  // surveyRules has found one
	// foreignSeries is set if the source's time series have a format that cannot be loaded.
	foreignSeries bool

	hasBlessedKeys bool // when the import was planned
	blessings      blessingReader

	primary *session.Remote
	locator follow.Locator
	// seenServers has the address of each primary and connected replica that the shard has had during the import. The cutover reads it too.
	seenServers sync.Map
}

// surveySource returns the shards of the source and their number of keys.
func surveySource(ctx context.Context, opts *session.Options, addr string) (shards []*sourceShard, keys int64, err error) {
	s := &session.Session{Options: *opts}
	defer s.Disconnect()
	entry, err := s.Resolve(ctx, addr)
	if err != nil {
		return nil, 0, err
	}
	info, err := entry.Info(ctx, "INFO")
	if err != nil {
		return nil, 0, session.Errorf(connectAdvice(err), "%s: %s", addr, session.Explain(err))
	} else if info["redis_mode"] == "sentinel" || info["server_mode"] == "sentinel" {
		return nil, 0, session.Errorf("Name its primary with --from; SENTINEL MASTERS lists it.", "%s is a Sentinel", addr)
	}
	if info["cluster_enabled"] != "1" {
		shards = []*sourceShard{{opts: opts, primary: entry, slots: slot.SetOf(slot.Range{Last: slot.Count - 1})}}
	} else {
		c, err := s.Refresh(ctx, &session.Cluster{Entry: entry}, session.BusyTimeout)
		if err != nil {
			return nil, 0, err
		}
		nodes, rs := c.Primaries()
		if _, err := backup.DescribeShards(c.Nodes, nodes); err != nil {
			return nil, 0, err
		}
		for i, n := range nodes {
			if n.Slots.Empty() {
				continue
			}
			shard := &sourceShard{opts: opts, clustered: true, primary: rs[i], slots: n.Slots}
			for j := range c.Nodes {
				if c.Nodes[j].Primary == n.ID {
					shard.locator.AddCandidate(c.Nodes[j].Addr())
				}
			}
			shards = append(shards, shard)
		}
	}
	for _, shard := range shards {
		n, err := shard.preflight(ctx)
		if err != nil {
			return nil, 0, fmt.Errorf("%s: %w", shard.primary.Addr, err)
		}
		keys += n
	}
	return shards, keys, nil
}

// checkLibraries reports whether the source has function libraries. It fails if they differ between the shards.
func checkLibraries(ctx context.Context, shards []*sourceShard) (bool, error) {
	var primaries []*session.Remote
	for _, shard := range shards {
		defer shard.primary.Disconnect()
		primaries = append(primaries, shard.primary)
	}
	libraries, err := mergeLibraries(ctx, primaries)
	return len(libraries) > 0, err
}

// connectAdvice returns the next step after the first command on the source has failed.
func connectAdvice(err error) string {
	if session.LoginRejected(err) {
		return "Set the source's password in SEXTANT_FROM_AUTH, or use --from-askpass. Its user is --from-user."
	}
	if errors.As(err, new(x509.HostnameError)) {
		return "Use the name in the source's certificate, or give it with --from-sni. For a private CA, use --from-cacert."
	}
	return "Check the address. The source's credentials and TLS settings are the --from-* flags."
}

// sourceAdvice returns the next step after surveySource has failed, or "".
func sourceAdvice(err error) string {
	if e, ok := errors.AsType[*session.Error](err); ok {
		return e.Advice
	} else if session.ErrorCode(err) == resp.NoPerm {
		return "Grant the command to the source's user, or name another with --from-user."
	}
	return ""
}

func (s *sourceShard) preflight(ctx context.Context) (keys int64, err error) {
	info, err := s.primary.Info(ctx, "INFO")
	if err != nil {
		return 0, err
	}
	if info["server_name"] == "sextant" {
		return 0, session.Errorf("Copy it with sextant cluster backup and restore.", "it is a Sextant node")
	}
	major, _, _ := strings.Cut(info["redis_version"], ".")
	if n, _ := strconv.Atoi(major); n < 7 {
		return 0, fmt.Errorf("it runs Redis %s, and a live import needs 7.0 or later", info["redis_version"])
	}
	if info["role"] != "master" {
		return 0, session.Errorf("Name the primary with --from.", "it is a replica of %s", follow.PrimaryOf(info))
	}
	s.databases, keys = session.Keyspace(info)
	s.hasBlessedKeys = session.Vitals(info).Number("blessed_keys") > 0
	_, err = s.head(ctx)
	return keys, err
}

func slotsMoving(detail string) error {
	return session.Errorf("Let the resharding finish first.", "%v: %s", replay.ErrSlotsMoving, detail)
}

// head returns the primary's replication offset, provided that it still leads the shard, and notes its replicas.
func (s *sourceShard) head(ctx context.Context) (int64, error) {
	info, err := s.primary.Info(ctx, "INFO", "replication")
	if err != nil {
		return 0, err
	}
	if info["role"] != "master" {
		return 0, fmt.Errorf("it is a replica of %s", follow.PrimaryOf(info))
	}
	if s.clustered {
		if err := backup.CheckOwner(ctx, s.primary, &s.slots); errors.Is(err, backup.ErrSlotsChanged) {
			return 0, slotsMoving("see CLUSTER NODES on " + s.primary.Addr)
		} else if err != nil {
			return 0, err
		}
	}
	s.seenServers.Store(s.primary.Addr, true)
	for _, addr := range replicasIn(info) {
		s.locator.AddCandidate(addr)
		s.seenServers.Store(addr, true)
	}
	s.locator.History = info["master_replid"]
	return strconv.ParseInt(info["master_repl_offset"], 10, 64)
}

// prefetchHead prefetches the given commands, and then those of head.
func (s *sourceShard) prefetchHead(ctx context.Context, commands ...[]string) error {
	commands = append(commands, []string{"INFO", "replication"})
	if s.clustered {
		commands = append(commands, backup.OwnerQueries...)
	}
	return s.primary.Prefetch(ctx, session.QueryTimeout, commands...)
}

// locate finds the shard's primary. If no node qualifies, it keeps the previous one.
func (s *sourceShard) locate(ctx context.Context) error {
	nodes := &session.Session{Options: *s.opts}
	defer nodes.Disconnect()
	probed := map[string]*session.Remote{}
	probe := func(addr string) (_ map[string]string, err error) {
		if probed[addr], err = nodes.Resolve(ctx, addr); err != nil {
			return nil, err
		}
		return probed[addr].Info(ctx, "INFO", "replication")
	}
	var ownsSlots func(string) bool
	if s.clustered {
		ownsSlots = func(addr string) bool { return backup.CheckOwner(ctx, probed[addr], &s.slots) == nil }
	}
	if addr := s.locator.Locate(s.primary.Addr, probe, ownsSlots); addr != "" {
		s.primary = probed[addr].Clone()
	}
	_, err := s.head(ctx)
	return err
}

// firstBatch returns a prefix of keys that is in one database.
func firstBatch(keys []replay.Key) []replay.Key {
	keys = keys[:min(len(keys), fetchKeys)]
	if other := slices.IndexFunc(keys, func(key replay.Key) bool { return key.DB != keys[0].DB }); other >= 0 {
		keys = keys[:other]
	}
	return keys
}

// fetch reads the first few of keys, and returns how many. It calls visit with each key's state (nil if it is missing)
// and the replication offset at which it had that state. The offsets ascend.
func (s *sourceShard) fetch(ctx context.Context, keys []replay.Key, visit func(key replay.Key, rec *rdb.Record, offset int64)) (n int, err error) {
	keys = firstBatch(keys)
	sizes, err := s.sizes(ctx, keys)
	if err == nil {
		err = s.blessings.probe(ctx, s.primary, keys[0])
	}
	if err != nil {
		return 0, err
	}
	var commands [][]string
	for total := int64(0); n < len(sizes) && (n == 0 || total+sizes[n] <= fetchBytes); n++ {
		read := "DUMP"
		if sizes[n] == skippedKey {
			read = "TYPE"
		}
		total += sizes[n]
		commands = append(commands, [][]string{{"MULTI"}, {read, keys[n].Name}, {"PEXPIRETIME", keys[n].Name}, {"ROLE"}}...)
		commands = append(s.blessings.appendReads(commands, keys[n]), []string{"EXEC"})
	}
	replies, err := s.ask(ctx, keys[0].DB, commands)
	if err != nil {
		return 0, err
	}
	for i, key := range keys[:n] {
		exec := replies[(i+1)*len(replies)/n-1].Elems
		if len(exec) < 3 || len(exec[2].Elems) < 2 || exec[2].Elems[0].Text() != "master" {
			return 0, errNotPrimary
		}
		var rec *rdb.Record
		if sizes[i] != skippedKey {
			rec, err = decodeKey(key.Name, exec[0], exec[1])
		} else if s.canCopy(exec[0].Text()) { // it has been replaced, so the caller reads it again
			return i, nil
		}
		if err = s.tolerate(err); err != nil {
			return 0, err
		}
		setBlessing(rec, exec[3:], 0)
		visit(key, rec, exec[2].Elems[1].Int)
	}
	return n, nil
}

var errNotPrimary = errors.New("it is no longer a primary")

// canCopy reports whether a reply to TYPE names something that the import does not skip.
func (s *sourceShard) canCopy(typeName string) bool {
	if typeName == value.TimeSeries.String() {
		return !s.foreignSeries
	}
	return backup.IsCoreType(typeName)
}

// tolerate returns nil if a result of decodeKey is no error, or is about a key that the import skips.
func (s *sourceShard) tolerate(err error) error {
	if err == nil || s.opts.SkipModuleKeys && errors.Is(err, rdb.ErrModuleValue) {
		return nil
	}
	return session.Errorf(strings.TrimSpace(backup.ModuleAdvice(err)), "%v", err)
}

// skippedKey is the size of a key that the import leaves out.
const skippedKey = -1

// sizes returns the memory of keys, which are in one database, or skippedKey.
func (s *sourceShard) sizes(ctx context.Context, keys []replay.Key) ([]int64, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	var commands [][]string
	sizes := make([]int64, len(keys))
	if s.opts.SkipModuleKeys {
		for _, key := range keys {
			commands = append(commands, []string{"TYPE", key.Name})
		}
		types, err := s.ask(ctx, keys[0].DB, commands)
		if err != nil {
			return nil, err
		}
		for i := range types {
			if !s.canCopy(types[i].Text()) {
				sizes[i] = skippedKey
			}
		}
	}
	commands = nil
	for i, key := range keys {
		if sizes[i] != skippedKey {
			commands = append(commands, []string{"MEMORY", "USAGE", key.Name})
		}
	}
	replies, err := s.ask(ctx, keys[0].DB, commands)
	if err != nil {
		return nil, err
	}
	for i := range sizes {
		if sizes[i] != skippedKey {
			sizes[i], replies = replies[0].Int, replies[1:]
		}
	}
	return sizes, nil
}

// ask runs commands on the primary in one round trip, and fails on an error reply.
func (s *sourceShard) ask(ctx context.Context, db int, commands [][]string) ([]resp.Value, error) {
	replies, err := s.primary.ExchangeIn(ctx, db, session.ReplyTimeout, commands...)
	for i, v := range replies {
		if err := v.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", commands[i][0], err)
		}
	}
	return replies, err
}

// decodeKey reads the replies to DUMP and PEXPIRETIME. It returns nil for a missing key.
func decodeKey(key string, dump, expiry resp.Value) (*rdb.Record, error) {
	if dump.IsNull() || expiry.Int == -2 {
		return nil, nil
	}
	rec, err := rdb.ParseRecord(dump.Str, rdb.ReaderOptions{AcceptNewer: true}) // the snapshot has given the warning
	if err != nil {
		return nil, fmt.Errorf("key %.100q holds unsupported data: %w", key, err)
	}
	rec.Key, rec.ExpireAt = []byte(key), max(expiry.Int, 0)
	if s := seriesrules.SeriesOf(rec); s != nil { // Redis may include the rules while it saves a snapshot
		s.Unlink()
	}
	return rec, nil
}

// scan runs one step of SCAN and returns the keys in slots. The last step returns the cursor "0".
func scan(ctx context.Context, r *session.Remote, db int, cursor string, slots *slot.Set) (next string, keys []replay.Key, err error) {
	v, err := r.CallIn(ctx, db, session.ReplyTimeout, "SCAN", cursor, "COUNT", strconv.Itoa(4*fetchKeys))
	if err != nil {
		return "", nil, err
	}
	if len(v.Elems) != 2 {
		return "", nil, errors.New("malformed reply to SCAN")
	}
	for _, name := range v.Elems[1].Texts() {
		if slots.Has(slot.OfString(name)) {
			keys = append(keys, replay.Key{DB: db, Name: name})
		}
	}
	return v.Elems[0].Text(), keys, nil
}
