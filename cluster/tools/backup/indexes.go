package backup

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// DumpIndexes returns the cluster's search definitions in their stored form. It needs no permission for a cluster without any.
func DumpIndexes(ctx context.Context, c *session.Cluster) ([]byte, error) {
	var info session.Vitals
	r, err := newestShared(ctx, c)
	if r != nil {
		info, err = r.Info(ctx, "INFO", "search")
	}
	if err != nil {
		return nil, err
	} else if info.Number("search_number_of_indexes")+info.Number("search_number_of_dictionaries") == 0 {
		return catalog.Catalog{}.Encode(), nil
	}
	reply, err := r.Call(ctx, session.ReplyTimeout, "FT._DUMP")
	if err != nil {
		return nil, fmt.Errorf("%s: FT._DUMP: %w", r.Addr, err)
	}
	return reply.Str, nil
}

// searchIndexes returns the cluster's definitions, or nil if the user may not read them.
func searchIndexes(ctx context.Context, c *session.Cluster) (*catalog.Catalog, error) {
	encoded, err := DumpIndexes(ctx, c)
	if Unavailable(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	indexes, err := catalog.Decode(encoded)
	return &indexes, err
}

// SetSearchIndexes adds or replaces definitions. With flush, it drops all others, if the cluster allows that.
func SetSearchIndexes(ctx context.Context, c *session.Cluster, want catalog.Catalog, flush bool) (err error) {
	var have *catalog.Catalog
	if flush {
		if have, err = searchIndexes(ctx, c); err != nil {
			return err
		}
	}
	if have == nil {
		have = new(catalog.Catalog)
	}
	if err = ChangeIndexes(ctx, c, have.CommandsTo(want)...); want.Empty() && Unavailable(err) {
		return nil
	}
	return err
}

// ChangeIndexes uses a new connection, because an idle one may have timed out during a load.
func ChangeIndexes(ctx context.Context, c *session.Cluster, commands ...[]string) error {
	_, rs := c.Primaries()
	r := append(rs, c.Entry)[0].Clone()
	defer r.Disconnect()
	for _, argv := range commands {
		if _, err := r.Call(ctx, session.LoadTimeout, argv...); err != nil {
			return fmt.Errorf("%s: %s: %w", r.Addr, argv[0], err)
		}
	}
	return nil
}

// planIndexes removes the definitions from contents if the cluster refuses them.
func planIndexes[R any](ctx context.Context, p *session.Plan[R], c *session.Cluster, contents *archive.Contents, flush bool) error {
	if flush {
		if _, err := DumpIndexes(ctx, c); Unavailable(err) {
			p.Warnf("the cluster's search indexes are not dropped: %v", err)
		}
	}
	if contents.Indexes.Empty() {
		return nil
	}
	what := fmt.Sprintf("%d search indexes", contents.Indexes.Len())
	if n := contents.Indexes.Dictionaries(); n > 0 {
		what += fmt.Sprintf(" and %d dictionaries", n)
	}
	err := ChangeIndexes(ctx, c, []string{"FT._RESTORE", "[]"}) // changes nothing
	if Unavailable(err) {
		p.Warnf("%s are not restored: %v", what, err)
		contents.Indexes = catalog.Catalog{}
		return nil
	}
	p.Stepf(">>> Create or replace %s.", what)
	return err
}
