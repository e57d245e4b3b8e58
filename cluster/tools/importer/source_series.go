package importer

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// surveyKeys is the COUNT of the scan for time series. Each step blocks the source's clients.
const surveyKeys = 1024

// surveySteps ends the scan of a database on a source that has shown no series. Every Redis 8 has the module, and few use it.
const surveySteps = 256

func (s *sourceShard) owns(key string) bool { return s.slots.Has(slot.OfString(key)) }

// surveyRules adds the shard's compaction rules to graph. With forPermissions, it does so only if the user lacks seriesRules, which
// matters if the shard has series.
func (s *sourceShard) surveyRules(ctx context.Context, graph *seriesrules.Graph, forPermissions bool) error {
	known, err := s.primary.Call(ctx, session.ReplyTimeout, "COMMAND", "INFO", "TS.INFO")
	if err != nil || len(known.Elems) == 0 || known.Elems[0].IsNull() {
		return err
	}
	if forPermissions && s.checkRules(ctx, strings.Fields(seriesRules)) == nil {
		return nil
	}
	for _, db := range s.databases {
		steps := 0
		for cursor, more := "0", true; more && (s.hasSeries || steps < surveySteps); more = cursor != "0" {
			steps++
			v, err := s.primary.CallIn(ctx, db, session.ReplyTimeout, "SCAN", cursor, "COUNT", strconv.Itoa(surveyKeys), "TYPE", value.TimeSeries.String())
			if err != nil {
				return err
			} else if len(v.Elems) != 2 {
				return errors.New("malformed reply to SCAN")
			}
			cursor = v.Elems[0].Text()
			keys := slices.DeleteFunc(v.Elems[1].Texts(), func(key string) bool { return !s.owns(key) })
			s.hasSeries = s.hasSeries || len(keys) > 0
			rules, err := s.rulesOf(ctx, db, keys)
			if err != nil {
				return err
			}
			for _, r := range rules {
				graph.Add(r)
			}
		}
	}
	return nil
}

// rulesOf returns the rules that name some keys now.
func (s *sourceShard) rulesOf(ctx context.Context, db int, keys []string) (rules []seriesrules.Rule, _ error) {
	if len(keys) == 0 {
		return nil, nil
	}
	var commands [][]string
	for _, key := range keys {
		commands = append(commands, seriesrules.InfoCommand(key))
	}
	replies, err := s.primary.ExchangeIn(ctx, db, session.ReplyTimeout, commands...)
	for i, info := range replies {
		if failure := info.Err(); failure != nil && !lacksSeries(failure) {
			return nil, failure
		}
		links := seriesrules.ParseLinks(info, resp.Value{})
		rules = append(rules, links.Named(db, keys[i])...)
	}
	return rules, err
}

// lacksSeries reports whether a read has failed because its key is missing or has another type.
func lacksSeries(err error) bool {
	code := session.ErrorCode(err)
	return code == "ERR" || code == "WRONGTYPE"
}

// linkedKey is a key with its compaction rules. rec is nil if it is missing.
type linkedKey struct {
	key   replay.Key
	rec   *rdb.Record
	links seriesrules.Links
}

// valueReads is how many of linkedReads do not concern rules.
const valueReads = 2

// linkedReads returns the commands that read a linkedKey.
func linkedReads(key string) [][]string {
	return [][]string{{"DUMP", key}, {"PEXPIRETIME", key}, seriesrules.InfoCommand(key), seriesrules.LatestCommand(key)}
}

// fetchLinked is fetch for groups of keys with rules, each of which it reads at one offset. The groups are ordered by database.
func (s *sourceShard) fetchLinked(ctx context.Context, groups [][]replay.Key, visit func(keys []linkedKey, offset int64)) (n int, err error) {
	groups, err = s.firstGroups(ctx, groups)
	if err == nil {
		err = s.blessings.probe(ctx, s.primary, groups[0][0])
	}
	if err != nil {
		return 0, err
	}
	var commands [][]string
	var ends []int
	for _, group := range groups {
		commands = append(commands, []string{"MULTI"}, []string{"ROLE"})
		for _, key := range group {
			commands = append(commands, linkedReads(key.Name)...)
		}
		commands = s.blessings.appendReads(commands, group...)
		ends = append(ends, len(commands))
		commands = append(commands, []string{"EXEC"})
	}
	replies, err := s.ask(ctx, groups[0][0].DB, commands)
	if err != nil {
		return 0, err
	}
	reads := len(linkedReads(""))
	for i, group := range groups {
		exec := replies[ends[i]].Elems
		if len(exec) < 1+reads*len(group) || len(exec[0].Elems) < 2 || exec[0].Elems[0].Text() != "master" {
			return 0, errNotPrimary
		}
		keys := make([]linkedKey, len(group))
		for j, key := range group {
			r := exec[1+j*reads:]
			rec, err := decodeKey(key.Name, r[0], r[1])
			if err = s.tolerate(err); err != nil {
				return 0, err
			}
			if err := session.FirstError(r[:reads]); err != nil && seriesrules.SeriesOf(rec) != nil {
				return 0, session.Errorf("", "the rules of the time series %.100q cannot be read: %v", key.Name, err)
			}
			setBlessing(rec, exec[1+reads*len(group):], j)
			keys[j] = linkedKey{key, rec, seriesrules.ParseLinks(r[2], r[3])}
		}
		visit(keys, exec[0].Elems[1].Int)
	}
	return len(groups), nil
}

// firstGroups returns the groups for one read.
func (s *sourceShard) firstGroups(ctx context.Context, groups [][]replay.Key) ([][]replay.Key, error) {
	var keys []replay.Key
	for i, group := range groups {
		if i > 0 && (group[0].DB != keys[0].DB || len(keys)+len(group) > fetchKeys) {
			groups = groups[:i]
			break
		}
		keys = append(keys, group...)
	}
	sizes, err := s.sizes(ctx, keys)
	if err != nil {
		return nil, err
	}
	var total int64
	for i, group := range groups {
		for _, size := range sizes[:len(group)] {
			total += size
		}
		if i > 0 && total > fetchBytes {
			return groups[:i], nil
		}
		sizes = sizes[len(group):]
	}
	return groups, nil
}
