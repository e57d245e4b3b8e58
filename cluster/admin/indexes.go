package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/follow/replay"
	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// searchIndexes returns the cluster's definitions, or nil if the release or the user cannot provide them.
func (c *cluster) searchIndexes(ctx context.Context) (*catalog.Catalog, error) {
	reply, err := c.entry.call(ctx, replyTimeout, "FT._DUMP")
	if unavailable(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%s: FT._DUMP: %w", c.entry.addr, err)
	}
	indexes, err := catalog.Decode(reply.Str)
	return &indexes, err
}

// setSearchIndexes adds or replaces definitions. With flush, it drops all others.
func (c *cluster) setSearchIndexes(ctx context.Context, want catalog.Catalog, flush bool) error {
	if want.Len() == 0 && !flush {
		return nil
	}
	c.entry.disconnect() // the connection may have timed out during a load
	have, err := c.searchIndexes(ctx)
	if err != nil {
		return err
	} else if have == nil || !flush {
		have = new(catalog.Catalog)
	}
	for _, argv := range have.CommandsTo(want) {
		if _, err := c.entry.call(ctx, loadTimeout, argv...); err != nil {
			return fmt.Errorf("%s: %s: %w", c.entry.addr, argv[0], err)
		}
	}
	return nil
}

// followIndexes applies a command's effect on the source's definitions, and reports whether it has no other effect.
func (f *follower) followIndexes(argv []string) bool {
	name := argv[0]
	if name == "FLUSHALL" || name == "FLUSHDB" && f.db == 0 {
		if f.source.slots.Len() < slot.Count { // the other shards still have the indexes
			f.indexes = catalog.Catalog{}
		}
		f.setIndexes(catalog.Catalog{}, nil)
	}
	if !strings.HasPrefix(strings.TrimPrefix(name, "_"), "FT.") || strings.Contains(name, "FT.SUG") { // suggestions are keys
		return false
	}
	var args [][]byte
	for _, arg := range argv[1:] {
		args = append(args, []byte(arg))
	}
	next, err := f.indexes.Apply(name, args)
	if err != nil {
		err = fmt.Errorf("%.64q: %w", argv[:min(len(argv), 2)], err)
	}
	f.setIndexes(next, err)
	return true
}

// setIndexes queues the commands that give the target the source's new definitions. Each shard's follower repeats them.
func (f *follower) setIndexes(next catalog.Catalog, skipped error) {
	if skipped != nil {
		f.eventf("warning: skipped %v", skipped)
	}
	for _, argv := range f.indexes.CommandsTo(next) {
		f.target.queue(replay.Key{}, func(replies []resp.Value, _ int64) error {
			err := replies[0].Err()
			if unavailable(err) || err == resp.ErrMixedReleases {
				f.eventf("warning: the search indexes are not copied: %.100s", err)
				return nil
			}
			return err
		}, argv)
	}
	f.indexes = next
}
