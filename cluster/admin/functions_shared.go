package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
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

// releaseSharedLibraries releases the shared entries that would override libraries, or with flush all of them. It reports whether
// there were any. A rollback does not restore the entries.
func releaseSharedLibraries(ctx context.Context, c *cluster, libraries map[string]string, flush bool) (released bool, _ error) {
	names, err := c.sharedLibraries(ctx)
	if unavailable(err) {
		return false, nil // see checkSharedLibraries
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !flush && libraries[name] == "" })
	_, primaries := c.primaries()
	for _, name := range names {
		if _, err := primaries[0].call(ctx, loadTimeout, "SHAREDSTATE", "RELEASE", "LIBRARY", name); err != nil {
			return false, fmt.Errorf("releasing the shared library %q: %w", name, err)
		}
	}
	return len(names) > 0, err
}

// replaceSharedLibraries calls releaseSharedLibraries. It then corrects the libraries that differ, because a node may have applied
// the entries since the last load.
func replaceSharedLibraries(ctx context.Context, c *cluster, libraries map[string]string, flush bool) error {
	if released, err := releaseSharedLibraries(ctx, c, libraries, flush); !released {
		return err
	}
	_, primaries := c.primaries()
	return onAll(primaries, func(_ int, r *remote) error {
		want := map[string]string{}
		if !flush {
			have, err := r.libraries(ctx)
			if err != nil {
				return err
			}
			maps.Copy(want, have)
		}
		maps.Copy(want, libraries)
		return setLibraries(ctx, r, want)
	})
}
