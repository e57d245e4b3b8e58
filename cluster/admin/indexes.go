package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
)

// dumpIndexes returns the cluster's search definitions in their stored form. It needs no permission for a cluster without any.
func (c *cluster) dumpIndexes(ctx context.Context) ([]byte, error) {
	var info vitals
	r, err := c.newestShared(ctx)
	if r != nil {
		info, err = r.info(ctx, "INFO", "search")
	}
	if err != nil {
		return nil, err
	} else if info.number("search_number_of_indexes") == 0 {
		return catalog.Catalog{}.Encode(), nil
	}
	reply, err := r.call(ctx, replyTimeout, "FT._DUMP")
	if err != nil {
		return nil, fmt.Errorf("%s: FT._DUMP: %w", r.addr, err)
	}
	return reply.Str, nil
}

// searchIndexes returns the cluster's definitions, or nil if the user may not read them.
func (c *cluster) searchIndexes(ctx context.Context) (*catalog.Catalog, error) {
	encoded, err := c.dumpIndexes(ctx)
	if unavailable(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	indexes, err := catalog.Decode(encoded)
	return &indexes, err
}

// setSearchIndexes adds or replaces definitions. With flush, it drops all others, if the cluster allows that.
func (c *cluster) setSearchIndexes(ctx context.Context, want catalog.Catalog, flush bool) (err error) {
	var have *catalog.Catalog
	if flush {
		if have, err = c.searchIndexes(ctx); err != nil {
			return err
		}
	}
	if have == nil {
		have = new(catalog.Catalog)
	}
	if err = c.changeIndexes(ctx, have.CommandsTo(want)...); want.Len() == 0 && refusesIndexes(err) {
		return nil
	}
	return err
}

// changeIndexes uses a new connection, because an idle one may have timed out during a load.
func (c *cluster) changeIndexes(ctx context.Context, commands ...[]string) error {
	_, rs := c.primaries()
	r := append(rs, c.entry)[0].clone()
	defer r.disconnect()
	for _, argv := range commands {
		if _, err := r.call(ctx, loadTimeout, argv...); err != nil {
			return fmt.Errorf("%s: %s: %w", r.addr, argv[0], err)
		}
	}
	return nil
}

// refusesIndexes reports whether the user or a member's release rules out definitions. The keys are then loaded without them.
func refusesIndexes(err error) bool {
	return unavailable(err) || errors.Is(err, catalog.ErrMixedReleases)
}

// planIndexes removes the definitions from contents if the cluster refuses them.
func (p *Plan[R]) planIndexes(ctx context.Context, c *cluster, contents *archive.Contents) error {
	n := contents.Indexes.Len()
	if n == 0 {
		return nil
	}
	err := c.changeIndexes(ctx, []string{"FT._RESTORE", "[]"}) // changes nothing
	if refusesIndexes(err) {
		p.warnf("%d search indexes are not restored: %v", n, err)
		contents.Indexes = catalog.Catalog{}
		return nil
	}
	p.stepf(">>> Create or replace %d search indexes.", n)
	return err
}

// buildsIndexes reports whether the node, as a primary, would make queries wait.
func (v vitals) buildsIndexes() bool { return v.number("search_indexes_building") > 0 }
