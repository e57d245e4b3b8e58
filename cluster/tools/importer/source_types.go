package importer

import (
	"context"
	"errors"
	"strings"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
)

// alwaysLoads has the replies to TYPE for which every value can be copied.
var alwaysLoads = map[string]bool{"none": true, "string": true, "list": true, "set": true, "zset": true, "hash": true, "stream": true, "array": true}

// checkValues fails at the first key of the source that would stop the copy.
func (im *importer) checkValues(ctx context.Context) (warnings []string, err error) {
	for _, source := range im.sources {
		err := source.checkValues(ctx)
		source.primary.Disconnect()
		if refusal, ok := errors.AsType[*session.Error](err); ok {
			return nil, session.Errorf(strings.TrimSpace("Nothing was changed. "+refusal.Advice), "the source cannot be imported: %s: %v", source.primary.Addr, err)
		}
		if err != nil {
			warnings = append(warnings, "the keys of "+source.primary.Addr+" are not checked for unsupported data: "+session.Explain(err))
		}
	}
	return warnings, nil
}

func (s *sourceShard) checkValues(ctx context.Context) error {
	for _, db := range s.databases {
		for cursor, more := "0", true; more; more = cursor != "0" {
			next, keys, err := scan(ctx, s.primary, db, cursor, &s.slots)
			if err == nil && len(keys) > 0 {
				err = s.decodeUnusual(ctx, keys)
			}
			if err != nil {
				return err
			}
			cursor = next
		}
	}
	return nil
}

// decodeUnusual reads those of keys whose type may be refused. They are in one database.
func (s *sourceShard) decodeUnusual(ctx context.Context, keys []replay.Key) error {
	var commands [][]string
	for _, key := range keys {
		commands = append(commands, []string{"TYPE", key.Name})
	}
	types, err := s.ask(ctx, keys[0].DB, commands)
	var unusual []replay.Key
	for i, name := range types {
		if !alwaysLoads[name.Text()] {
			unusual = append(unusual, keys[i])
		}
	}
	for n := 0; err == nil && len(unusual) > 0; unusual = unusual[n:] {
		n, err = s.fetch(ctx, unusual, func(replay.Key, *rdb.Record, int64) {})
	}
	return err
}
