package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/admin/internal/archive"
	"github.com/sextantdb/sextant/cluster/internal/shared"
)

// A node applies the shared function libraries over its data set at every start and after every full sync. A tool that replaces a
// library must therefore also release its shared entry.

// sharedLibraries returns the names of the shared libraries, including the deleted ones.
func (c *cluster) sharedLibraries(ctx context.Context) (names []string, err error) {
	r, err := c.newestShared(ctx)
	if r == nil {
		return nil, err
	}
	list, err := r.call(ctx, replyTimeout, "SHAREDSTATE", "LIST")
	if err != nil {
		return nil, fmt.Errorf("%s: SHAREDSTATE LIST: %w", r.addr, err)
	}
	for _, entry := range list.Elems {
		if kind, _ := entry.Get("kind"); kind.Text() == string(shared.Library) {
			name, _ := entry.Get("name")
			names = append(names, name.Text())
		}
	}
	return names, nil
}

// checkSharedLibraries adds a warning if the user cannot find out whether the cluster has shared libraries.
func (p *Plan[R]) checkSharedLibraries(ctx context.Context, c *cluster) error {
	_, err := c.sharedLibraries(ctx)
	if unavailable(err) {
		p.warnf("function libraries that were changed through the endpoint will return when a node restarts: %v", err)
		return nil
	}
	return err
}

// replaceSharedLibraries releases the shared entries that would override libraries, or with flush all of them. It then loads
// libraries again, because a node may have applied the entries since the last load. A rollback does not restore the entries.
func replaceSharedLibraries(ctx context.Context, c *cluster, libraries map[string]string, flush bool) error {
	names, err := c.sharedLibraries(ctx)
	if unavailable(err) {
		return nil // see checkSharedLibraries
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !flush && libraries[name] == "" })
	if len(names) == 0 {
		return err
	}
	_, primaries := c.primaries()
	for _, name := range names {
		if _, err := primaries[0].call(ctx, loadTimeout, "SHAREDSTATE", "RELEASE", "LIBRARY", name); err != nil {
			return fmt.Errorf("releasing the shared library %q: %w", name, err)
		}
	}
	if err := restoreLibraries(ctx, c, &archive.Contents{Libraries: libraries}, flush); err != nil {
		return err
	}
	return onAll(primaries, func(_ int, r *remote) error { return awaitReplicas(ctx, r) })
}
